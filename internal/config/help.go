package config

import "github.com/alecthomas/kong"

// groups lists the help sections in order. Key is the value of the group tag.
var groups = []kong.Group{
	{Key: "net", Title: "Network:"},
	{Key: "cluster", Title: "Cluster:"},
	{Key: "memory", Title: "Memory:"},
	{Key: "persistence", Title: "Persistence:"},
	{Key: "encodings", Title: "Encodings:"},
	{Key: "security", Title: "Security:"},
	{Key: "tls", Title: "TLS:"},
	{Key: "clients", Title: "Clients:"},
	{Key: "latency", Title: "Slow log and latency:"},
	{Key: "process", Title: "Process:"},
}

// helpColumns is the maximum width of the help.
const helpColumns = 110

// selectHelp hides the flags that the help omits. The short help has only the common settings, in one section.
func selectHelp(app *kong.Application, short bool) {
	app.HelpFlag.Help = "Show the common settings (-h) or all settings (--help)."
	for _, f := range app.Flags {
		switch s := lookup(f.Name); {
		case s == nil:
		case short:
			f.Hidden, f.Group = !s.common, nil
		case s.noEffectReason != "" && f.Help == "":
			f.Hidden = true
		}
	}
}

// flagHelp returns a flag's description. kong shows the default after the name only if the flag has no placeholder.
func flagHelp(v *kong.Value) string {
	if v.Tag.PlaceHolder != "" && v.Default != "" {
		return v.Help + " Default: " + v.Default + "."
	}
	return v.Help
}
