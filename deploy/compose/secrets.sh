#!/bin/sh
# Creates the credentials for compose.secure.yaml in deploy/secrets, or in the absolute path $SECRETS_DIR.
# Later runs renew the node certificate, which running nodes reload, and keep everything else.
set -eu
umask 077
dir=${SECRETS_DIR:-$(dirname "$0")/../secrets}
mkdir -p "$dir/node" "$dir/prometheus" "$dir/backup"
chmod 700 "$dir"

if [ -e "$dir/ca/node.crt" ]; then
	cachectl cert --dir "$dir/ca" --renew
else
	cachectl cert --dir "$dir/ca" localhost 127.0.0.1 node1 node2 node3
fi

cd "$dir"
for file in node/secret admin.password app.password monitor.password; do
	[ -s $file ] || openssl rand -hex 32 >$file
done
digest() { tr -d '\n' <"$1.password" | openssl dgst -sha256 -r | cut -c 1-64; }
[ -s node/users.acl ] || cat >node/users.acl <<EOF
user default off
user admin on #$(digest admin) ~* &* +@all
user app on #$(digest app) ~* &* +@all -@dangerous +info
user monitor on #$(digest monitor) +ping +info +cluster|status
EOF
cp ca/ca.crt ca/node.crt ca/node.key node
cp ca/ca.crt monitor.password prometheus
cp ca/ca.crt admin.password backup

# The containers run as other users. On the host, the mode of the parent directory protects these files.
chmod -R a+rX node prometheus backup
