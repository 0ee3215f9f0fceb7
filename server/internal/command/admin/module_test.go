package admin

import (
	"strings"
	"testing"
)

const moduleList = "*2|%4|$4|name|$2|bf|$3|ver|:80800|$4|path|$0||$4|args|*0|%4|$4|name|$6|ReJSON|$3|ver|:80800|$4|path|$0||$4|args|*0|"

func TestValueTypesAppearAsModules(t *testing.T) {
	const info = "txt:# Modules|module:name=bf,ver=80800,api=1,filters=0,usedby=[],using=[],options=[]|module:name=ReJSON,"
	a := newAdmin(t)
	a.do("HELLO 3")
	for call, want := range map[string]string{
		"MODULE LIST": moduleList, "INFO modules": info, "INFO MODULES nothing": info,
		"COMMAND LIST FILTERBY MODULE bf": "|bf.add|", "COMMAND INFO json.get": "|+@json|",
		"ACL CAT": "|scripting|$5|bloom|$4|json|", "ACL CAT json": "|json.set|", "ACL CAT search": "-ERR Unknown category",
	} {
		if got := strings.ReplaceAll(a.do(call), "\r\n", "|"); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q in it", call, got, want)
		}
	}
}
