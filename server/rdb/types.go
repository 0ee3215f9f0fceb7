package rdb

// Type is the first byte of a payload: the type of a value and its encoding.
type Type uint8

// Types that Redis and Valkey share. A zipmap, ziplist, intset or listpack is stored as one string.
const (
	TypeString           Type = 0  // one string
	TypeList             Type = 1  // a count, then the elements; up to Redis 3.0
	TypeSet              Type = 2  // a count, then the members
	TypeZset             Type = 3  // a count, then members with text scores; up to Redis 3.2
	TypeHash             Type = 4  // a count, then fields with their values
	TypeZset2            Type = 5  // like TypeZset, with binary scores
	TypeModulePreGA      Type = 6  // a value that only its module can parse; release candidates of Redis 4.0
	TypeModule           Type = 7  // a module's value, as a sequence of tagged items
	TypeHashZipmap       Type = 9  // up to Redis 2.4
	TypeListZiplist      Type = 10 // up to Redis 3.0
	TypeSetIntset        Type = 11 // sorted integers of one width
	TypeZsetZiplist      Type = 12 // alternating members and scores; up to Redis 6.2
	TypeHashZiplist      Type = 13 // alternating fields and values; up to Redis 6.2
	TypeListQuicklist    Type = 14 // a count, then ziplists; up to Redis 6.2
	TypeStreamListpacks  Type = 15 // up to Redis 6.2
	TypeHashListpack     Type = 16 // alternating fields and values
	TypeZsetListpack     Type = 17 // alternating members and scores
	TypeListQuicklist2   Type = 18 // a count, then nodes: listpacks or single long elements
	TypeStreamListpacks2 Type = 19 // adds the counters of Redis 7.0
	TypeSetListpack      Type = 20 // since Redis 7.2
	TypeStreamListpacks3 Type = 21 // adds each consumer's active time; since Redis 7.2

	TypeFunction      Type = 245 // not a value: the source of a function library
	TypeFunctionPreGA Type = 246 // a library of the release candidates of Redis 7.0
)

// Types of Redis 7.4 and later.
const (
	TypeHashMetadataPreGA   Type = 22 // TypeHashMetadata with absolute expiries; release candidates of Redis 7.4
	TypeHashListpackExPreGA Type = 23 // TypeHashListpackEx without the earliest expiry; likewise
	TypeHashMetadata        Type = 24 // the earliest expiry, a count, then relative expiries, fields and values
	TypeHashListpackEx      Type = 25 // the earliest expiry, then a listpack of fields, values and expiries
	TypeStreamListpacks4    Type = 26 // adds the state of XADD IDMP; Redis 8.6
	TypeStreamListpacks5    Type = 27 // adds the entries that XNACK released; Redis 8.8
	TypeArray               Type = 28 // Redis 8.8

	TypeHashTemplateListpack    Type = 29 // field names, then a listpack of an ID and the values; Redis 8.10
	TypeHashTemplateListpackRef Type = 30 // a listpack of a template's ID and the values; only in files
	TypeHashTemplateArray       Type = 31 // field names, then the values
	TypeHashTemplateArrayRef    Type = 32 // a template's ID, then the values; only in files
	TypeBitmap                  Type = 33 // a length, then a compressed bitmap; Redis 8.12
	TypeSetListpackEx           Type = 34 // the earliest expiry, then a listpack of members and expiries; likewise
	TypeSetMetadata             Type = 35 // the earliest expiry, a count, then relative expiries and members; likewise
)

// TypeValkeyHash is the meaning of type 22 in [ValkeyVersion]: a count, then fields, values and expiries (-1 for none).
const TypeValkeyHash Type = 22

// TypeValkeyPathHash is the meaning of type 23 since Valkey 9.2: a count, then paths, each with a [TypeHash].
const TypeValkeyPathHash Type = 23

// FooterVersion returns the version for the footer of a payload of the Redis type t: [Version], or for a type of Redis
// 7.4 and later the version that introduced it. Servers refuse a version above their own, whatever the type.
func (t Type) FooterVersion() uint16 {
	switch t {
	case TypeHashMetadataPreGA, TypeHashListpackExPreGA, TypeHashMetadata, TypeHashListpackEx:
		return 12
	case TypeStreamListpacks4:
		return 13
	case TypeStreamListpacks5, TypeArray:
		return 14
	default:
		return Version
	}
}

// versionOf returns the RDB version to write in a payload's footer.
func versionOf(payload []byte) uint16 {
	if len(payload) == 0 {
		return Version
	}
	return Type(payload[0]).FooterVersion()
}
