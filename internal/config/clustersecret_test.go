package config

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestClusterSecretFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for text, want := range map[string][]string{
		"hunter2\r\n\n":       {"hunter2"},
		" # hunter2 ":         {" # hunter2 "},
		"none\n":              {"none"},
		"hunter2\r\nb\r\n":    {"hunter2", "b"},
		"none\nhunter2\n":     {"", "hunter2"},
		"hunter2\nnone":       {"hunter2", ""},
		"\nhunter2":           nil,
		"hunter2\n \n":        nil,
		"hunter2\nNone ":      nil,
		"hunter2\nhunter2":    nil,
		"none\nnone":          nil,
		"hunter2\nb\x00":      nil,
		"hunter2\nb\nc\nd\ne": nil,
		"hunter2" + strings.Repeat("x", maxTextBytes): nil,
	} {
		write(t, path, text)
		got, err := readClusterSecrets(path)
		if !slices.Equal(got, want) || (err != nil) != (want == nil) || err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%.30q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestSetClusterSecretFile(t *testing.T) {
	dir, st := t.TempDir(), NewStore(Default())
	for _, step := range []struct {
		file, text string
		ok         bool
		want       []string
		required   string
	}{
		{"a", "new", false, []string{""}, ""},
		{"a", "new\nnone", true, []string{"new", ""}, ""},
		{"b", "new", true, []string{"new"}, "new"},
		{"", "", false, []string{"new"}, "new"},
		{"c", "", false, []string{"new"}, "new"},
		{"c", "none\nnew", true, []string{"", "new"}, ""},
		{"", "", true, []string{""}, ""},
	} {
		path := ""
		if step.file != "" {
			path = filepath.Join(dir, step.file)
			write(t, path, step.text)
		}
		err := st.Set([][2]string{{"cluster-secret-file", path}})
		restarted := Default()
		st.CopyLocal(&restarted)
		for _, c := range []*Config{st.Load(), &restarted} {
			if (err == nil) != step.ok || !slices.Equal(c.ClusterSecrets(), step.want) || c.ClusterSecret != step.required {
				t.Fatalf("%+v: got %q and %q, %v", step, c.ClusterSecrets(), c.ClusterSecret, err)
			}
		}
	}
}

func TestReloadCannotOpenAProtectedBus(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	write(t, path, "old")
	st := NewStore(parse(t, "--bind", "0.0.0.0", "--cluster-secret-file", path))
	for _, secrets := range [][]string{{"old", ""}, {NoSecretLine}} {
		if err := st.SetClusterSecrets(path, secrets, false); err == nil || st.Load().ClusterSecret != "old" {
			t.Errorf("%q was accepted", secrets)
		}
	}
}

func FuzzClusterSecrets(f *testing.F) {
	for _, text := range []string{"a", "none", " ", "a\r\nnone\n", "a\n\nb"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		text = CutLineEnd(text)
		got, err := parseClusterSecrets(text)
		acceptedBefore := text != "" && len(text) <= maxTextBytes && !strings.ContainsAny(text, notInText)
		switch {
		case acceptedBefore && !slices.Equal(got, []string{text}):
			t.Fatalf("a one-line file has changed its meaning: %q, %v", got, err)
		case err != nil:
		case len(got) > MaxClusterSecrets, strings.Join(got, "") == "", slices.Contains(got, "") && !strings.Contains(text, NoSecretLine):
			t.Fatalf("got %q", got)
		}
	})
}
