package rdb

// Since Redis 8.6, modules can attach metadata to keys of any type. In a payload it precedes the type: an opcode, a
// count, and for each class 4 bytes that start with its flags, followed by tagged items.
const (
	keyMetadataVersion  = 13
	keyMetadataOpcode   = 243
	keyMetadataOptional = 1 // flag: a server without the module may drop the metadata
)

func (r *Reader) skipKeyMetadata() error {
	if r.version < keyMetadataVersion || r.Valkey() || len(r.p) == 0 || r.p[0] != keyMetadataOpcode {
		return nil
	}
	r.p = r.p[1:]
	classes, err := r.Length()
	for ; classes > 0 && err == nil; classes-- {
		var class []byte
		if class, err = r.take(4); err != nil {
			return err
		}
		if class[0]&keyMetadataOptional == 0 {
			return errMetadata
		}
		err = r.skipModuleItems()
	}
	return err
}

func (r *Reader) skipModuleItems() error {
	const tagEnd, tagInt, tagUint, tagFloat, tagDouble, tagString = 0, 1, 2, 3, 4, 5
	for {
		tag, err := r.Length()
		if err != nil || tag == tagEnd {
			return err
		}
		switch tag {
		case tagInt, tagUint:
			_, err = r.Length()
		case tagFloat:
			_, err = r.take(4)
		case tagDouble:
			_, err = r.take(8)
		case tagString:
			_, err = r.String(nil)
		default:
			err = errMetadata
		}
		if err != nil {
			return err
		}
	}
}
