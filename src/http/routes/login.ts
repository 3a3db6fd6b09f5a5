// Endpoints that log in and out with session tokens, for browsers and tools.
import * as z from "zod";
import { DEFAULT_USER } from "../../server/core/users.ts";
import type { RequestUser } from "../http-session-pool.ts";
import { remoteOf, displayUserName } from "../logins.ts";
import { Problem } from "../problem.ts";
import { route, type HttpRoute } from "../route.ts";

const identity = z.object({
  user: z
    .string()
    .nullable()
    .describe("The user name, or null if the request is not authenticated"),
  mustLogIn: z.boolean(),
  canLogOut: z.boolean(),
});

const whoAmI = route({
  method: "GET",
  path: "/v1/login",
  group: "Login",
  summary: "Get the user that the request is authenticated as",
  isOpen: true,
  response: identity,
  example: "$URL/v1/login",
  run: async ({ context, request }) => {
    let found: RequestUser;
    try {
      found = await context.logins.userOf(request);
    } catch (error) {
      // A browser sends its cookie and certificate on its own, and must reach the login page.
      const isStale = Problem.of(error)?.code === "NOAUTH" && !("authorization" in request.headers);
      if (!isStale) throw error;
      return { user: null, mustLogIn: true, canLogOut: false };
    }
    const isPasswordless = context.server.users.isOpen;
    return {
      user: found === null ? (isPasswordless ? DEFAULT_USER : null) : displayUserName(found),
      mustLogIn: found === null && !isPasswordless,
      canLogOut: found !== null,
    };
  },
});

const logIn = route({
  method: "POST",
  path: "/v1/login",
  group: "Login",
  summary: "Log in and get a session token",
  notes:
    "Send the session token in `Authorization: Bearer`. Browsers also receive it as an " +
    "`HttpOnly` cookie. It is valid on all nodes for 12 hours. Failed logins are throttled.",
  isOpen: true,
  body: z.object({ user: z.string().default(DEFAULT_USER), password: z.string() }),
  response: z.object({ user: z.string(), token: z.string() }),
  example: `-d '{"user": "default", "password": "secret"}' $URL/v1/login`,
  run: async ({ context, request, reply, body }) => {
    const token = await context.logins.logIn(body.user, body.password, remoteOf(request.socket));
    // Behind a proxy that terminates TLS, only the origin shows that the browser uses it.
    const isSecure = request.protocol === "https" || request.headers.origin?.startsWith("https:");
    const rules = `Path=/; HttpOnly; SameSite=Strict${isSecure === true ? "; Secure" : ""}`;
    reply.header("set-cookie", `${context.logins.cookieName}=${token}; ${rules}`);
    return { user: body.user, token };
  },
});

const logOut = route({
  method: "DELETE",
  path: "/v1/login",
  group: "Login",
  summary: "Log out and revoke the session token or cookie",
  isOpen: true,
  response: "none",
  example: "-X DELETE -H 'Authorization: Bearer TOKEN' $URL/v1/login",
  run: async ({ context, request, reply }) => {
    await context.logins.logOut(request.headers);
    reply.header("set-cookie", `${context.logins.cookieName}=; Path=/; HttpOnly; Max-Age=0`);
  },
});

/** The login endpoints. */
export const loginRoutes: readonly HttpRoute[] = [whoAmI, logIn, logOut];
