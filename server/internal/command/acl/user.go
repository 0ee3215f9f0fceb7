// Package acl implements the users and rules of Redis 7.2's access control lists.
//
// A [Parser] turns rules into an immutable [User], and [User.Check] decides whether that user may make a call. Nodes
// exchange users as canonical text, which names commands and categories, and so means the same in every version. The
// package does no I/O, and knows the command table only as [Commands].
package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
)

// DefaultName is the name of the user of a new connection.
const DefaultName = "default"

// Hash is the SHA-256 of a password.
type Hash = [sha256.Size]byte

// User is a name with credentials and rights. It is immutable.
type User struct {
	unrestricted bool
	selectors    []selector // the first holds the rules outside parentheses
	table        *Commands  // the table whose indexes selector.allowed uses, or nil

	name                          string
	enabled, noPass, skipSanitize bool
	hashes                        []Hash
}

// NewUser returns a disabled user without passwords or rights.
func NewUser(name string) *User { return &User{name: name, selectors: make([]selector, 1)} }

// DefaultUser returns the unrestricted default user. With an empty password, it needs none.
func DefaultUser(password string) *User {
	all := selector{allCommands: true, allKeys: true, allChannels: true}
	return (&User{name: DefaultName, enabled: true, unrestricted: true, selectors: []selector{all}}).WithPassword(password)
}

// WithPassword returns a copy of u whose only password is the given one, or that needs none if it is empty.
func (u *User) WithPassword(password string) *User {
	next := *u
	if next.hashes, next.noPass = nil, password == ""; !next.noPass {
		next.hashes = []Hash{sha256.Sum256([]byte(password))}
	}
	return &next
}

// WithExtraPassword returns a copy of u that accepts one more password, or u if that is empty.
func (u *User) WithExtraPassword(password string) *User {
	if password == "" {
		return u
	}
	next := *u
	next.hashes = append(slices.Clip(u.hashes), sha256.Sum256([]byte(password)))
	return &next
}

// Name returns the user's name.
func (u *User) Name() string { return u.name }

// String returns only the name, so that formatting a user cannot leak its password hashes.
func (u *User) String() string { return u.name }

// Enabled reports whether the user may log in. Connections of a disabled user keep their rights.
func (u *User) Enabled() bool { return u.enabled }

// NoPass reports whether every password is valid.
func (u *User) NoPass() bool { return u.noPass }

// Unrestricted reports whether the user may run all commands on all keys and channels.
func (u *User) Unrestricted() bool { return u.unrestricted }

// CheckPassword reports whether the user is enabled and accepts the password. A nil user accepts none.
func (u *User) CheckPassword(password string) bool {
	return u.CheckHash(sha256.Sum256([]byte(password)))
}

// CheckHash is CheckPassword for a hashed password. Its duration depends only on the number of passwords.
func (u *User) CheckHash(hash Hash) bool {
	return u != nil && (u.indexOfHash(hash) >= 0 || u.noPass) && u.enabled
}

func (u *User) indexOfHash(hash Hash) int {
	at := -1
	for i := range u.hashes {
		at = subtle.ConstantTimeSelect(subtle.ConstantTimeCompare(u.hashes[i][:], hash[:]), i, at)
	}
	return at
}

// PasswordHashes returns the hashes of the passwords in hexadecimal.
func (u *User) PasswordHashes() []string {
	hashes := make([]string, len(u.hashes))
	for i := range u.hashes {
		hashes[i] = hex.EncodeToString(u.hashes[i][:])
	}
	return hashes
}

// Users is an immutable set of users, which always includes the default user.
type Users struct {
	byName      map[string]*User
	sorted      []*User
	defaultUser *User
}

// NewUsers returns a set of users. The last user of each name counts. If none is the default user, the set gets one
// that is disabled and has no rights.
func NewUsers(users ...*User) *Users {
	byName := map[string]*User{DefaultName: NewUser(DefaultName)}
	for _, u := range users {
		byName[u.name] = u
	}
	sorted := slices.SortedFunc(maps.Values(byName), func(a, b *User) int { return strings.Compare(a.name, b.name) })
	return &Users{byName: byName, sorted: slices.Clip(sorted), defaultUser: byName[DefaultName]}
}

// FromPassword returns the users of a node that has only requirepass.
func FromPassword(password string) *Users { return NewUsers(DefaultUser(password)) }

// Get returns the user with that name, or nil.
func (s *Users) Get(name string) *User { return s.byName[name] }

// Default returns the default user.
func (s *Users) Default() *User { return s.defaultUser }

// All returns the users, sorted by name. The caller must not modify the slice.
func (s *Users) All() []*User { return s.sorted }

// With returns a set in which the given users are added or replaced.
func (s *Users) With(users ...*User) *Users { return NewUsers(slices.Concat(s.sorted, users)...) }
