#!/bin/sh
# Runs after installation, upgrade and removal. It never starts or restarts the node: an unconfigured node would create
# its own cluster, and an upgrade that restarts all nodes at once would lose every key without appendonly.

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
fi
