package boot

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
)

const bootIDFile = "proc/sys/kernel/random/boot_id"

var (
	// shortBootID keeps names readable. A collision would only make two machines count as one.
	shortBootID   = regexp.MustCompile(`^[0-9a-f]{8}`)
	validHostname = regexp.MustCompile(`^[!-~]{1,255}$`)
)

// defaultMachine names this machine without --machine, or returns "".
//
// The kernel's boot ID is the same in all containers of a host, and differs between cloned VMs. Neither holds for the
// hostname or /etc/machine-id. That it changes at a reboot does no harm, because only the equality of names matters.
func defaultMachine(root fs.FS) string {
	id, _ := fs.ReadFile(root, bootIDFile) // only Linux has it
	if short := shortBootID.Find(id); short != nil {
		return "boot-" + string(short)
	}
	if name, err := os.Hostname(); err == nil && validHostname.MatchString(name) {
		return strings.ToLower(name)
	}
	return ""
}
