// Takes the place of `debug` and `proxy-agent-negotiate` in the bundled https-proxy-agent. Kvorum
// uses neither its debug output, which can show the proxy's credentials, nor Kerberos.
export default () => () => {};
export const createNegotiateAuth = undefined;
