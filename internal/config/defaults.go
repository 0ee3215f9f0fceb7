package config

import (
	"slices"
	"strings"
)

// defaultPrefix turns a setting's name into that of the variable for its default, as in RINGCACHE_DEFAULT_PORT. An
// image or a package sets these. They are no choice of the operator, so every other source replaces them.
const defaultPrefix = "default-"

// IsDefaulted reports whether the named setting has its value only because of a RINGCACHE_DEFAULT_ variable. Such a
// value must not change what a cluster has stored.
func (c *Config) IsDefaulted(name string) bool { return slices.Contains(c.Defaulted, name) }

// applicableDefaults returns the defaults that none of the given settings replaces. A secret and its -file form replace
// each other.
func applicableDefaults(defaults map[string]string, given []string) map[string]string {
	left := make(map[string]string)
	for name, value := range defaults {
		forms := []string{name}
		if s := lookup(strings.TrimSuffix(name, "-file")); s != nil && s.secret {
			forms = []string{s.name, s.name + "-file"}
		}
		if !slices.ContainsFunc(forms, func(form string) bool { return slices.Contains(given, form) }) {
			left[name] = value
		}
	}
	return left
}

// markDefaulted sets Defaulted. Call it before save rules turn appendonly on: that is a choice only if the rules are.
func (c *Config) markDefaulted(defaults map[string]string) {
	choseJournal := false
	for name, asks := range map[string]bool{"appendonly": c.AppendOnly == Yes, "save": c.Save != ""} {
		_, isDefault := defaults[name]
		choseJournal = choseJournal || asks && !isDefault
	}
	for _, s := range settings() {
		_, isDefault := defaults[s.name]
		if s.name == "appendonly" {
			isDefault = !choseJournal && (isDefault || defaults["save"] != "")
		}
		if isDefault {
			c.Defaulted = append(c.Defaulted, s.name)
		}
	}
}
