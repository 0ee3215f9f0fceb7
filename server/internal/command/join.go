package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/resp"
)

// Join is [Row.JoinReplies] into c.Out, and also supports JoinCustom.
func (c *Ctx) Join(row *Row, parts [][]byte, order []int) {
	if c.Row = row; row.Join == JoinCustom && !slices.ContainsFunc(parts, resp.IsError) {
		row.JoinFn(c, parts)
		return
	}
	row.JoinReplies(&c.Out, parts, order)
}

// JoinReplies merges the raw replies of a split command. parts may be empty, and the first error among them wins.
// For JoinKeys, order[i] is the part that has the i-th key, and each part lists its keys in command order.
func (r *Row) JoinReplies(out *resp.Writer, parts [][]byte, order []int) {
	if i := slices.IndexFunc(parts, resp.IsError); i >= 0 {
		out.Raw(parts[i])
		return
	}
	start, ok := len(out.B), true
	switch r.Join {
	case JoinSum:
		ok = joinSum(out, parts)
	case JoinOK:
		out.OK()
	case JoinKeys:
		ok = joinKeys(out, parts, order)
	case JoinConcat:
		ok = joinConcat(out, parts)
	default:
		ok = false
	}
	if !ok {
		out.B = out.B[:start]
		out.Error(resp.ErrInternal)
	}
}

func joinSum(out *resp.Writer, parts [][]byte) bool {
	var sum int64
	for _, part := range parts {
		n, ok := resp.ParseInt(part)
		if !ok {
			return false
		}
		sum += n
	}
	out.Int(sum)
	return true
}

func joinConcat(out *resp.Writer, parts [][]byte) bool {
	total := 0
	for _, part := range parts {
		n, _, ok := resp.ParseArray(part)
		if !ok {
			return false
		}
		total += n
	}
	out.Array(total)
	for _, part := range parts {
		_, body, _ := resp.ParseArray(part)
		out.Raw(body)
	}
	return true
}

func joinKeys(out *resp.Writer, parts [][]byte, order []int) bool {
	rest := make([][]byte, 0, 8)
	for _, part := range parts {
		_, body, ok := resp.ParseArray(part)
		if !ok {
			return false
		}
		rest = append(rest, body)
	}
	out.Array(len(order))
	for _, part := range order {
		n, ok, err := resp.ReplyLen(rest[part])
		if !ok || err != nil {
			return false
		}
		out.Raw(rest[part][:n])
		rest[part] = rest[part][n:]
	}
	return true
}
