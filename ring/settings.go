package ring

import (
	"fmt"
	"slices"
	"strings"
)

// Bounds of the settings in a map.
const (
	MaxSettings     = 64
	MaxSettingName  = 64      // bytes
	MaxSettingValue = 1 << 10 // bytes
)

// Setting is a cluster-wide setting. Its value is opaque to the map.
type Setting struct {
	Name  string
	Value string
	Own   string // the nodes' flag when Value was set; if all change to a new flag, that flag applies
}

// SetSetting adds or changes a setting, which can never be removed. Nodes below protocol level 8 can decode neither
// this change nor a map with settings.
type SetSetting struct{ Setting }

// Setting finds a setting by its name.
func (m *Map) Setting(name string) (s Setting, found bool) {
	at, found := m.findSetting(name)
	if found {
		s = m.Settings[at]
	}
	return s, found
}

func (m *Map) findSetting(name string) (at int, found bool) {
	return slices.BinarySearchFunc(m.Settings, name, func(s Setting, name string) int { return strings.Compare(s.Name, name) })
}

func (c SetSetting) apply(m *Map) error {
	if err := c.Validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrChange, err)
	}
	list := slices.Clone(m.Settings) // copy, because older maps share the slice
	switch at, found := m.findSetting(c.Name); {
	case found:
		list[at] = c.Setting
	case len(list) == MaxSettings:
		return fmt.Errorf("%w: the limit of %d settings is reached", ErrChange, MaxSettings)
	default:
		list = slices.Insert(list, at, c.Setting)
	}
	m.Settings = list
	return nil
}

// Validate checks the setting's name and the length of its values.
func (s *Setting) Validate() error {
	if s.Name == "" || !printable(s.Name, MaxSettingName) {
		return fmt.Errorf("invalid setting name %.80q", s.Name)
	}
	if n := max(len(s.Value), len(s.Own)); n > MaxSettingValue {
		return fmt.Errorf("%d bytes in the setting %s, at most %d", n, s.Name, MaxSettingValue)
	}
	return nil
}

func validateSettings(list []Setting) error {
	if len(list) > MaxSettings {
		return fmt.Errorf("%d settings, at most %d", len(list), MaxSettings)
	}
	for i := range list {
		if err := list[i].Validate(); err != nil {
			return err
		}
		if i > 0 && list[i-1].Name >= list[i].Name {
			return fmt.Errorf("setting %s is not sorted by name", list[i].Name)
		}
	}
	return nil
}

func (c SetSetting) encode(e *encoder) { e.setting(&c.Setting) }

func (e *encoder) setting(s *Setting) {
	e.string(s.Name)
	e.string(s.Value)
	e.string(s.Own)
}

func (d *decoder) setting() Setting {
	return Setting{
		Name: d.string(MaxSettingName, "name of a setting"), Value: d.string(MaxSettingValue, "value of a setting"), Own: d.string(MaxSettingValue, "flag of a setting"),
	}
}

func (e *encoder) settings(list []Setting) {
	e.uint(uint64(len(list)))
	for i := range list {
		e.setting(&list[i])
	}
}

func (d *decoder) settings() []Setting {
	const least = 3 // minimum encoded size of a setting
	list := make([]Setting, d.count(MaxSettings, least, "number of settings"))
	if len(list) == 0 && d.err == nil {
		d.fail("non-canonical version for a map without settings") // the encoding must be canonical
	}
	for i := range list {
		list[i] = d.setting()
	}
	return list
}
