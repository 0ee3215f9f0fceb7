package config

import (
	"slices"
	"strings"
	"testing"
)

func TestDefaultVariables(t *testing.T) {
	for name, value := range map[string]string{
		"PORT": "6379", "BIND": "*", "PROTECTED_MODE": "no", "SAVE": "3600 1", "REQUIREPASS": "image", "HTTP_PORT": "0",
	} {
		t.Setenv("RINGCACHE_DEFAULT_"+name, value)
	}
	c := parse(t)
	if c.Port != 6379 || c.Bind.String() != "*" || c.Save != "3600 1" || c.HTTPDisabled || warnings(&c) != "" {
		t.Errorf("port %d, bind %s, save %q, warnings %q", c.Port, c.Bind, c.Save, warnings(&c))
	}
	password := t.TempDir() + "/password"
	write(t, password, "chosen")
	t.Setenv("RINGCACHE_BIND", "::1")
	c, err := parseText(t, "port 7001\nsave 60 5", "--requirepass-file", password)
	if err != nil || c.Port != 7001 || c.Bind.String() != "::1" || c.Save != "60 5" || c.RequirePass != "chosen" {
		t.Errorf("port %d, bind %s, save %q: %v", c.Port, c.Bind, c.Save, err)
	}
	if !slices.Equal(c.Defaulted, []string{"http-port", "protected-mode"}) {
		t.Errorf("defaulted: %q", c.Defaulted)
	}
}

func TestDefaultSaveRulesAreNoChoice(t *testing.T) {
	t.Setenv("RINGCACHE_DEFAULT_SAVE", "3600 1")
	for args, want := range map[string]bool{"": true, "--appendonly no": true, "--appendonly yes": false, "--save 1 1": false, "--save=": false} {
		if c := parse(t, strings.Fields(args)...); c.IsDefaulted("appendonly") != want {
			t.Errorf("%q: defaulted %q", args, c.Defaulted)
		}
	}
}

func TestUserLineOutranksDefaultPassword(t *testing.T) {
	file := t.TempDir() + "/password"
	write(t, file, "image")
	for name, value := range map[string]string{"REQUIREPASS": "image", "REQUIREPASS_FILE": file} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("RINGCACHE_DEFAULT_"+name, value)
			if c, err := parseText(t, "user default on >chosen ~* &* +@all"); err != nil || c.UserLines == "" {
				t.Errorf("the line is dropped: %v", err)
			}
		})
	}
}

func TestEmptyVariableKeepsDefaultPassword(t *testing.T) {
	t.Setenv("RINGCACHE_DEFAULT_REQUIREPASS", "example")
	t.Setenv("RINGCACHE_REQUIREPASS", "")
	if got := parse(t).RequirePass; got != "example" {
		t.Errorf("the password is %q", got)
	}
}
