#!/bin/sh
# The image's entry point. It accepts the commands of the Redis and Valkey images, and Kvorum's
# subcommands. Every path ends in `exec`, so that signals reach the server.
set -eu

# Prints the data directory that the arguments of a server name, or else the default.
data_directory() {
  flag='' file='' previous=''
  for word in "$@"; do
    case "$previous" in --dir | --data) flag=$word ;; esac
    case "$word" in
      --dir=* | --data=*) flag=${word#*=} ;;
      *.conf) if [ -z "$file" ] && [ -f "$word" ]; then file=$word; fi ;;
    esac
    previous=$word
  done
  if [ -n "$file" ]; then
    file=$(sed -nE "s/^\s*dir\s+[\"']?([^\"']*[^\"'[:space:]]).*/\1/Ip" "$file" | tail -n 1)
  fi
  echo "${flag:-${KVORUM_DATA:-${file:-$KVORUM_DEFAULT_DATA}}}"
}

# Prints the user and group that own the data in the directory $1, or else the directory itself.
# Running as this user gives access to Redis's files without changing them.
owner_of_data() {
  for path in "$1/kvorum.json" "$1/kvorum" "$1/appendonlydir" "$1"/*.aof "$1"/*.rdb; do
    if [ -e "$path" ]; then
      stat -Lc %u:%g "$path"
      return
    fi
  done
  stat -Lc %u:%g "$1" | sed 's/^0:.*/1000:1000/'
}

# Runs a server as an unprivileged user. Like Redis, it remains root if it has no other way to use
# its data, as in a container without capabilities.
exec_server() {
  if [ "$(id -u)" != 0 ]; then exec "$@"; fi
  directory=$(data_directory "$@")
  # The server explains why it cannot create the directory.
  mkdir -p "$directory" || exec "$@"
  owner=$(owner_of_data "$directory")
  drop="setpriv --reuid ${owner%:*} --regid ${owner#*:} --clear-groups"
  if [ "${owner%:*}" != 0 ] && $drop true; then
    if $drop test -w "$directory" || chown "$owner" "$directory"; then exec $drop "$@"; fi
  fi
  echo "The server runs as root, because no other user can use the data in $directory." >&2
  exec "$@"
}

case "${1:-}" in
  '') set -- redis-server ;;
  -v | --version | -h | --help) set -- kvorum "$@" ;;
  -* | *.conf) set -- redis-server "$@" ;;
  # Programs have these names too. `node` is Kvorum's, unless a script or an option follows.
  node) case "${2:-}" in -h | --help) set -- kvorum "$@" ;; -* | *.* | */*) ;; *) set -- kvorum "$@" ;; esac ;;
  top | export) set -- kvorum "$@" ;;
  */*) ;;
  *) command -v "$1" >/dev/null || set -- kvorum "$@" ;;
esac

# The images of Valkey and Redis Stack append these variables, split at white space.
case "${1##*/} ${2:-}" in
  'redis-server '* | 'valkey-server '* | 'kvorum server' | 'kvorum redis-server')
    set -f
    # shellcheck disable=SC2086
    set -- "$@" ${REDISEARCH_ARGS:+--loadmodule "redisearch.so $REDISEARCH_ARGS"} \
      ${REDIS_ARGS:-} ${VALKEY_EXTRA_FLAGS:-}
    set +f
    ;;
esac

case "${1##*/}" in
  redis-server | valkey-server) exec_server "$@" ;;
esac
exec "$@"
