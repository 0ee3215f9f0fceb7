package boot

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
)

// writeAddressFile replaces --address-file, if that is set. A failure is not fatal.
func writeAddressFile(log *slog.Logger, cfg *config.Config) {
	if cfg.AddressFile == "" {
		return
	}
	// The directory may be writable for all, so the node follows no link that it finds there.
	f, err := os.CreateTemp(filepath.Dir(cfg.AddressFile), filepath.Base(cfg.AddressFile))
	if err == nil {
		defer os.Remove(f.Name())
		_, err = f.WriteString(strings.Join(localAddrs(cfg), "\n") + "\n")
		if err = errors.Join(err, f.Chmod(0o644), f.Close()); err == nil {
			err = os.Rename(f.Name(), cfg.AddressFile)
		}
	}
	if err != nil {
		log.Warn("cannot write --address-file, so cachectl ping may not find this node", "err", err)
	}
}

// localAddrs returns the addresses at which a client on this machine reaches the node: HOST:PORT, tls:HOST:PORT and
// unix:PATH.
func localAddrs(cfg *config.Config) (addrs []string) {
	plain := cfg.ListenAddrs()
	for i, addr := range append(plain, cfg.ForTLS().ListenAddrs()...) {
		if host, port, _ := net.SplitHostPort(addr); host == "" || net.ParseIP(host).IsUnspecified() {
			addr = net.JoinHostPort("127.0.0.1", port)
		}
		if i >= len(plain) {
			addr = "tls:" + addr
		}
		addrs = append(addrs, addr)
	}
	if cfg.UnixSocket != "" {
		path, _ := filepath.Abs(cfg.UnixSocket) // it fails only without a working directory, and so does the socket
		addrs = append(addrs, "unix:"+path)
	}
	return addrs
}
