package config

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"strings"
)

// A secret should come from a file or from the environment, where other users of the machine do not see it. It may also be
// on the command line. Then the code here keeps it out of the list of processes, and keeps mistyped secrets out of error
// messages.

// secretFile gives each secret the setting that names its file.
func (c *Config) secretFiles() [2]secretFile {
	return [2]secretFile{
		{"requirepass", c.RequirePassFile, &c.RequirePass},
		{"cluster-secret", c.ClusterSecretFile, &c.ClusterSecret},
	}
}

type secretFile struct {
	name, path string
	secret     *string
}

// readSecrets reads the secrets that stand in files.
func (c *Config) readSecrets() error {
	for _, f := range c.secretFiles() {
		name := f.name
		if f.path != "" {
			if *f.secret != "" {
				return fmt.Errorf("--%s and --%s-file are both set: choose one", f.name, f.name)
			}
			text, err := ReadSecret(f.path)
			if err != nil {
				return fmt.Errorf("--%s-file: %w", f.name, err)
			}
			*f.secret, name = text, name+"-file"
		}
		if why := invisiblePart(*f.secret); why != "" {
			c.Notes = append(c.Notes, Note{slog.LevelWarn, name + ": the secret " + why})
		}
	}
	return nil
}

// invisiblePart describes a character at either end of a secret that people do not see, or returns "". The character
// stays in the secret, because nodes of released versions and their clients use it.
func invisiblePart(secret string) string {
	switch {
	case strings.HasPrefix(secret, byteOrderMark):
		return "begins with a byte-order mark, which nobody can type: save the file without it"
	case strings.TrimSpace(secret) != secret:
		return "begins or ends with white space, which is part of it: remove that unless it is intended"
	}
	return ""
}

// ReadSecret is the one line that the file at path holds, without its end.
func ReadSecret(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxTextBytes+1))
	if err != nil {
		return "", err
	}
	text := CutLineEnd(string(b))
	switch {
	case len(b) > maxTextBytes:
		return "", fmt.Errorf("%s: a secret has at most %d bytes", path, maxTextBytes)
	case text == "":
		return "", fmt.Errorf("%s is empty", path)
	case strings.ContainsAny(text, notInText):
		return "", fmt.Errorf("%s: a secret is one line of text", path)
	}
	return text, nil
}

// CutLineEnd removes the line ends at the end of a text, which files have, and variables that were made from files.
func CutLineEnd(text string) string { return strings.TrimRight(text, "\r\n") }

// secretNames are the settings that are secrets.
func secretNames() (names []string) {
	for _, s := range settings() {
		if s.secret {
			names = append(names, s.name)
		}
	}
	return names
}

// secretArgs finds the secrets among args, given as --NAME VALUE or --NAME=VALUE. It calls found with the name, the value,
// and the range of arguments that they take.
func secretArgs(args, names []string, found func(name, value string, from, to int)) {
	for i := 0; i < len(args); i++ {
		flag, value, joined := strings.Cut(args[i], "=")
		for _, name := range names {
			switch {
			case flag != "--"+name:
			case joined:
				found(name, value, i, i+1)
			case hasValue(args[i:]):
				found(name, args[i+1], i, i+2)
				i++
			}
		}
	}
}

// SecretFlags are the arguments that pass these secrets to another process, wherever they came from. They have the secrets
// themselves and not the names of files, because a file may be a pipe, which can be read only once.
func (c *Config) SecretFlags() (args []string) {
	for _, f := range c.secretFiles() {
		args = append(args, "--"+f.name+"="+*f.secret, "--"+f.name+"-file=")
	}
	return args
}

// SecretsToEnv removes the secrets, and the names of their files, from a node's arguments, and returns variables that say
// the same. These must come before the variables that the environment had, because flags win over those.
func SecretsToEnv(args []string) (rest, env []string) {
	names := secretNames()
	for _, name := range secretNames() {
		names = append(names, name+"-file")
	}
	next := 0
	secretArgs(args, names, func(name, value string, from, to int) {
		rest = append(rest, args[next:from]...)
		env = append(env, variable(name)+"="+value)
		next = to
	})
	return append(rest, args[next:]...), env
}

// HideArgs returns a copy of the arguments with which the process was started, and removes the secrets from the list of
// processes if the system allows that. names are flags of secrets in addition to those of a node. Call it in the first
// line of main.
func HideArgs(names ...string) []string {
	args := make([]string, len(os.Args))
	for i, a := range os.Args {
		args[i] = strings.Clone(a)
	}
	secretArgs(os.Args, append(names, secretNames()...), func(_, value string, _, _ int) { overwrite(value) })
	return args
}

var (
	unknownArg   = regexp.MustCompile(`^(unknown flag|unexpected argument|unexpected token|unexpected flag argument) `)
	plainFlag    = regexp.MustCompile(`^unknown flag --?[a-z0-9-]+(, did you mean .*)?$`)
	valueInError = regexp.MustCompile(`(?s)expected \w+ value but got .*`)
	fromVariable = regexp.MustCompile(`(?s) \(from envar ([A-Z0-9_]+)=.*`)
)

// HideValues returns a parser's error without the values that it repeats: those from the environment, and unknown
// arguments if there are secrets among args. names is as for HideArgs.
func HideValues(err error, args []string, names ...string) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	if m := fromVariable.FindStringSubmatchIndex(text); m != nil {
		return fmt.Errorf("%s (from the variable %s)", text[:m[0]], text[m[2]:m[3]])
	}
	if at := valueInError.FindStringIndex(text); at != nil {
		return fmt.Errorf("%sneeds a value; one that begins with - is written --NAME=VALUE", text[:at[0]])
	}
	if !unknownArg.MatchString(text) {
		return err
	}
	all := strings.ToLower(strings.Join(args, " "))
	for _, name := range append(names, secretNames()...) {
		if strings.Contains(all, name) && (!plainFlag.MatchString(text) || strings.Contains(text, name)) {
			return fmt.Errorf("an argument beside --%s is unknown, and not shown as it may hold a secret: write --%s VALUE, in quotes if it has blanks", name, name)
		}
	}
	return err
}
