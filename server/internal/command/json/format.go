package json

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/resp"
)

// format is a way to reply with values.
type format int

const (
	formatString  format = iota // one JSON text for all matches
	formatStrings               // a JSON text for each match
	formatExpand1               // strings and containers as JSON text, and the rest as RESP3 values
	formatExpand                // RESP3 values throughout
	formatRESP                  // as JSON.RESP
)

var formatNames = []string{"string", "strings", "expand1", "expand"}

// parseFormat reads the argument of FORMAT. Each command lacks one of the formats.
func parseFormat(arg []byte, unsupported format) (format, error) {
	f := format(command.IndexOfWord(formatNames, arg))
	if f < 0 || f == unsupported {
		return 0, errReplyFormat
	}
	return f, nil
}

// beginText lets h.printer append to w, and returns the argument for endText.
func (h *call) beginText(w *resp.Writer) (start int) {
	h.printer.B = w.B
	return len(w.B)
}

// endText turns what has been printed into a bulk string.
func (h *call) endText(w *resp.Writer, start int) {
	w.B = h.printer.B
	w.InsertBulk(start)
}

// writeValue appends v to w. It stops soon after w exceeds the printer's limit.
func (h *call) writeValue(w *resp.Writer, v jsondoc.Value, f format) {
	switch kind := v.Kind(); {
	case f < formatExpand1, f == formatExpand1 && kind >= jsondoc.String:
		start := h.beginText(w)
		h.printer.Value(v)
		h.endText(w, start)
	case v.IsContainer():
		h.writeContainer(w, v, f)
	case v.IsNumber():
		writeNumber(w, v)
	case kind == jsondoc.String:
		w.Bulk(v.Content())
	case kind == jsondoc.Null:
		w.Null()
	case f != formatRESP:
		w.Bool(v.IsTrue())
	case v.IsTrue():
		w.Simple("true")
	default:
		w.Simple("false")
	}
}

func writeNumber(w *resp.Writer, v jsondoc.Value) {
	if n, ok := v.Int(); ok {
		w.Int(n)
	} else {
		w.Double(v.Float())
	}
}

func (h *call) writeContainer(w *resp.Writer, v jsondoc.Value, f format) {
	named := v.Kind() == jsondoc.Object
	switch {
	case f == formatRESP && named:
		w.Array(1 + 2*v.Len())
		w.Simple("{")
	case f == formatRESP:
		w.Array(1 + v.Len())
		w.Simple("[")
	case named:
		w.Map(v.Len())
	default:
		w.Array(v.Len())
	}
	for it := v.Children(); len(w.B) <= h.printer.Limit && it.Next(); {
		if named {
			w.Bulk(it.Name.Content())
		}
		h.writeValue(w, it.Value, f)
	}
}
