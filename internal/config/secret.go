package config

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Secrets belong in files or the environment, but may be given as flags. This file keeps them out of the process list
// and out of error messages.

// secretFiles pairs each secret with its --NAME-file setting.
func (c *Config) secretFiles() []secretFile {
	return []secretFile{
		{"requirepass", c.RequirePassFile, &c.RequirePass, c.loadPassword},
		{"cluster-secret", c.ClusterSecretFile, &c.ClusterSecret, c.loadClusterSecrets},
		{"sentinel-requirepass", c.SentinelPassFile, &c.SentinelPass, c.loadSentinelPassword},
	}
}

type secretFile struct {
	name, path string
	secret     *string
	load       func(path string) error
}

// readSecrets loads the secrets that are given as files.
func (c *Config) readSecrets() error {
	for _, f := range c.secretFiles() {
		if f.path != "" {
			if *f.secret != "" {
				return fmt.Errorf("--%s and --%s-file are both set: choose one", f.name, f.name)
			}
			if err := f.load(f.path); err != nil {
				return fmt.Errorf("--%s-file: %w", f.name, err)
			}
		} else {
			c.noteInvisible(f.name, *f.secret)
		}
	}
	return c.loadExtraPassword()
}

func (c *Config) loadClusterSecrets(path string) error {
	secrets, err := readClusterSecrets(path)
	if err != nil {
		return err
	}
	return c.setClusterSecrets(secrets)
}

func (c *Config) noteInvisible(setting, secret string) {
	if why := invisiblePart(secret); why != "" {
		c.Notes = append(c.Notes, Note{slog.LevelWarn, setting + ": the secret " + why})
	}
}

// invisiblePart describes a character at either end of a secret that people do not see, or returns "". The character
// stays in the secret, because nodes of released versions and their clients use it.
func invisiblePart(secret string) string {
	switch {
	case strings.HasPrefix(secret, byteOrderMark):
		return "begins with a byte-order mark, which counts as part of it: save the file without it"
	case strings.TrimSpace(secret) != secret:
		return "begins or ends with white space, which is part of it: remove that unless it is intended"
	}
	return ""
}

// ReadSecret returns the single line in the file at path, without its newline.
func ReadSecret(path string) (string, error) {
	text, err := readSecretFile(path, maxTextBytes)
	if strings.ContainsAny(text, notInText) {
		return "", fmt.Errorf("%s: a secret must be one line of text", path)
	}
	return text, err
}

var errEmptySecret = errors.New("is empty")

// readSecretFile returns the text of a file of at most limit bytes, without its last line end.
func readSecretFile(path string, limit int) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if err != nil {
		return "", err
	}
	text := CutLineEnd(string(b))
	switch {
	case len(b) > limit:
		return "", fmt.Errorf("%s: a secret may have at most %d bytes", path, maxTextBytes)
	case text == "":
		return "", fmt.Errorf("%s %w", path, errEmptySecret)
	}
	return text, nil
}

// isRereadable reports whether path names a file that any process can read again, rather than a pipe or an inherited
// descriptor.
func isRereadable(path string) bool {
	if path == "" || path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/") {
		return false
	}
	info, err := os.Stat(path)
	return err != nil || info.Mode().IsRegular()
}

// CutLineEnd strips trailing CR and LF characters.
func CutLineEnd(text string) string { return strings.TrimRight(text, "\r\n") }

func secretNames() (names []string) {
	for _, s := range settings() {
		if s.secret {
			names = append(names, s.name)
		}
	}
	return names
}

// SecretFlags returns flags that pass c's secrets to another process. They hold the values rather than file names,
// because a file may be a pipe that cannot be read twice. Regular files of secrets that can be rotated are named.
func (c *Config) SecretFlags() ([]string, error) {
	secret, file := c.ClusterSecret, ""
	if c.SecretFileRereadable() {
		secret, file = "", c.ClusterSecretFile
	} else if len(c.FileSecrets) > 1 {
		return nil, fmt.Errorf("--cluster-secret-file: only one node could read %s: put several secrets into a regular file", c.ClusterSecretFile)
	}
	password, passwordFile := c.RequirePass, ""
	if c.RequirePassExtraFile != "" && isRereadable(c.RequirePassFile) {
		password, passwordFile = "", c.RequirePassFile
	}
	flags := []string{"--requirepass=" + password, "--requirepass-file=" + passwordFile, "--cluster-secret=" + secret, "--cluster-secret-file=" + file}
	if c.RequirePass == "" && !c.NoPassword {
		flags = flags[1:] // an omitted password must not become an explicit empty one
	}
	if passwordFile != "" && c.sentinelSharesFile() {
		flags = append(flags, "--sentinel-requirepass=", "--sentinel-requirepass-file="+passwordFile)
	} else if c.SentinelPass != "" {
		flags = append(flags, "--sentinel-requirepass="+c.SentinelPass, "--sentinel-requirepass-file=")
	}
	if c.TLSKeyFilePass+c.TLSClientKeyFilePass != "" {
		flags = append(flags, "--tls-key-file-pass="+c.TLSKeyFilePass, "--tls-client-key-file-pass="+c.TLSClientKeyFilePass)
	}
	return flags, nil
}

// SecretsToEnv converts the secret and secret-file flags in args to environment variables. The caller must let these
// override inherited variables, as the flags would have.
func SecretsToEnv(args []string) (rest, env []string) {
	for _, o := range scanArgs(args) {
		if s := lookup(strings.TrimSuffix(o.name, "-file")); s != nil && s.secret && o.err == nil {
			env = append(env, envName(o.name)+"="+joinWords(o.values))
		} else {
			rest = append(rest, args[o.from:o.to]...)
		}
	}
	return rest, env
}

// HideArgs returns a copy of os.Args, then masks secrets in the process list where the OS allows. names lists
// additional secret flags. Call it first in main.
func HideArgs(names ...string) []string {
	args := make([]string, len(os.Args))
	for i, a := range os.Args {
		args[i] = strings.Clone(a)
	}
	names = append(secretNames(), names...)
	for i, arg := range args {
		flag, rest := cutFlag(arg)
		switch name, dashes := strings.CutPrefix(flag, "--"); {
		case !slices.Contains(names, flagName(arg)) && (!dashes || !slices.Contains(names, name)):
		case strings.Trim(rest, blanks) != "":
			overwrite(os.Args[i][len(flag)+1:])
		case i+1 < len(args):
			overwrite(os.Args[i+1]) // even if it looks like a flag
		}
	}
	for from := range args {
		switch flagName(args[from]) {
		case userLine:
			for i := range scanOption(args[from:]).to {
				if at := passwordRule.FindStringIndex(args[from+i]); at != nil {
					overwrite(os.Args[from+i][at[1]:])
				}
			}
		case renameLine:
			flag, _ := cutFlag(args[from])
			overwrite(os.Args[from][len(flag):])
			for i := 1; i < scanOption(args[from:]).to; i++ {
				overwrite(os.Args[from+i])
			}
		}
	}
	return args
}

var (
	passwordRule = regexp.MustCompile(`(^|[\s="'])[><#!]`) // the start of an ACL rule for a password or its hash
	unknownArg   = regexp.MustCompile(`^(unknown flag|unexpected argument|unexpected token|unexpected flag argument) `)
	plainFlag    = regexp.MustCompile(`^unknown flag --?[a-z0-9-]+(, did you mean .*)?$`)
	valueInError = regexp.MustCompile(`(?s)expected \w+ value but got .*`)
	fromVariable = regexp.MustCompile(`(?s) \(from envar ([A-Z0-9_]+)=.*`)
)

// HideValues removes possible secrets from a parser error: environment values, and unknown arguments if args has a
// secret flag. names is as for HideArgs.
func HideValues(err error, args []string, names ...string) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	if m := fromVariable.FindStringSubmatchIndex(text); m != nil {
		return fmt.Errorf("%s (from the variable %s)", text[:m[0]], text[m[2]:m[3]])
	}
	if at := valueInError.FindStringIndex(text); at != nil {
		return fmt.Errorf("%sneeds a value; if the value begins with -, write --NAME=VALUE", text[:at[0]])
	}
	if !unknownArg.MatchString(text) {
		return err
	}
	all := strings.ToLower(strings.Join(args, " "))
	for _, name := range slices.Concat(names, secretNames(), []string{"primaryauth", renameLine}) {
		if strings.Contains(all, name) && (!plainFlag.MatchString(text) || strings.Contains(text, name)) {
			return fmt.Errorf("an argument next to --%s is unknown (not shown, because it may be a secret): write --%s VALUE, in quotes if it contains spaces", name, name)
		}
	}
	return err
}
