#!/bin/sh
# Stops the node on removal ("remove" from dpkg, 0 from rpm), but not on upgrade.

if [ -d /run/systemd/system ]; then
	case "$1" in
	remove | 0)
		systemctl disable --now ringcache.service || true
		systemctl disable --now ringcache-backup.timer || true
		;;
	esac
fi
