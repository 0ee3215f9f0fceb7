#!/bin/sh
# The entry point of the Dockerfile's target drop-in. It runs a server as the user redis, and any other command unchanged.
set -eu

# Redis keeps its files in the working directory, which a container may have moved to its volume.
if [ "${RINGCACHE_DEFAULT_DIR-}" = /data ] && [ "$PWD" != / ]; then
	export RINGCACHE_DEFAULT_DIR="$PWD"
fi

# Options or a config file alone are the server's arguments.
case ${1-} in
'') set -- redis-server ;;
-* | *.conf) set -- redis-server "$@" ;;
*/*) if [ -f "$1" ] && [ ! -x "$1" ]; then set -- redis-server "$@"; fi ;;
esac
case ${1##*/} in
redis-server | valkey-server | cached) ;;
*) exec "$@" ;;
esac

# The variable is split into words, as in the Valkey image, but a * stays as it is.
set -f
set -- "$@" ${VALKEY_EXTRA_FLAGS-}

# A container without the capabilities to change its user stays root.
as_redis="setpriv --reuid redis --regid redis --clear-groups"
if [ "$(id -u)" != 0 ] || [ -n "${SKIP_DROP_PRIVS-}" ] || ! $as_redis true 2>/dev/null; then
	exec "$@"
fi

# The owner of a read-only mount cannot change. If that matters, the node says so.
if [ -z "${SKIP_FIX_PERMS-}" ]; then
	find /data ! -user redis -exec chown --no-dereference redis {} + || true
	# Another working directory may also hold files that are not Redis's.
	if [ "$PWD" != /data ] && [ "$PWD" != / ]; then
		find . \( -path . -o -path './*.rdb' -o -path './appendonly*' -o -prune -false \) \
			! -user redis -exec chown --no-dereference redis {} + || true
	fi
fi
exec $as_redis "$@"
