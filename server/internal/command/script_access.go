package command

import "github.com/ringcache/ringcache/server/internal/command/acl"

// errScriptUser refuses a script whose user has been deleted, or was not sent along although the cluster has users.
const errScriptUser = "NOPERM the user of this script is unknown to the primary of its keys"

// scriptAccess is the ACL state of a running script. A script is atomic, so it keeps the rights that it began with.
type scriptAccess struct {
	user    *acl.User    // nil if no call needs a check
	row     *Row         // the command that runs the script
	denials []acl.Denial // not logged yet, because the script may be restarted; bounded by its time budget
}

// NamedUser returns a Caller.User that has only a name. A script looks up its rights by that name.
func NamedUser(name []byte) *acl.User { return acl.NewUser(string(name)) }

// resolveUser looks up the current rights of the script's caller, and reports whether there is such a user.
func (r *scriptRun) resolveUser() bool {
	if r.c.Node == nil { // a bare keyspace, which has no users
		return true
	}
	user := r.c.Node.ScriptUser(r.c.User)
	if user != nil && !user.Unrestricted() {
		r.access = scriptAccess{user: user, row: r.c.Row}
	}
	return user != nil
}

// authorize returns the error for a call that the script's user may not make, or "".
func (r *scriptRun) authorize(row *Row) string {
	user, args := r.access.user, r.c.Args
	if user == nil {
		return ""
	}
	d := Authorize(user, row, args)
	if !d.Denied() {
		return SortRefusal(user, row, args)
	}
	if r.access.denials = append(r.access.denials, d); r.request.Budget == 0 {
		r.logDenials()
	}
	return d.ScriptError(user.Name())
}

// logDenials writes the pending denials to the ACL log. Only the client's node knows more about the client.
func (r *scriptRun) logDenials() {
	a := &r.access
	if len(a.denials) == 0 {
		return
	}
	client := ClientInfo{FD: -1, DB: r.db, Cmd: a.row.FullName(), User: a.user.Name(), Proto: int(r.c.Proto)}
	line := client.Line()
	for _, d := range a.denials {
		r.c.Node.ACLLog().Add(d, acl.Lua, client.User, line)
	}
	a.denials = nil
}

// Allowed implements redis.acl_check_cmd. A restricted user may make no call with a wrong number of arguments.
func (r *scriptRun) Allowed(args [][]byte) (allowed, known bool) {
	row, args := r.c.Table.Resolve(args)
	user := r.access.user
	if row == nil {
		return false, false
	}
	return user == nil || row.ArityOK(len(args)) && !Authorize(user, row, args).Denied(), true
}
