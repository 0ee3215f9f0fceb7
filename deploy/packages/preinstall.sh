#!/bin/sh
set -e

getent group ringcache >/dev/null || groupadd --system ringcache
getent passwd ringcache >/dev/null ||
	useradd --system --gid ringcache --home-dir /var/lib/ringcache --no-create-home --shell /usr/sbin/nologin ringcache
