package shard

import (
	"bytes"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hpcclab/oaas-go/api/oprc"
	"github.com/hpcclab/oaas-go/odgm/engine"
	"github.com/hpcclab/oaas-go/odgm/object"
	"github.com/hpcclab/oaas-go/odgm/record"
)

// Queries read hundreds of records, and protobuf takes longer to decode one than pebble to find the
// next. So they have their own decoders for the fields that they need.

// decodeMeta is metaOf for an encoded record.Meta.
func decodeMeta(id string, life uint32, data []byte) (object.Meta, error) {
	meta := object.Meta{ID: id, Life: life}
	err := decodeFields(data, func(number protowire.Number, value uint64, _ []byte) bool {
		switch number {
		case 1:
			meta.Version = value
		case 2:
			meta.Entries = value
		case 32:
			meta.Expires = int64(value)
		case 34:
			meta.Former = value
		case 35:
			meta.Begun = int64(value)
		}
		return true
	})
	return meta, err
}

// decodeEntry is entryOf for an encoded record.Entry.
func decodeEntry(key string, data []byte) (object.Entry, error) {
	e, complete := object.Entry{Key: key}, true
	err := decodeFields(data, func(number protowire.Number, value uint64, bytesOf []byte) bool {
		switch number {
		case 1:
			e.Data = bytesOf
		case 2:
			e.Type = oprc.ValType(value)
		case 3:
			e.Version = value
		case 32:
			e.Expires = int64(value)
		case 70: // of devices
			complete = false
		}
		return complete
	})
	if err != nil || complete {
		e.Data = bytes.Clone(e.Data) // which is valid for as long as the view
		return e, err
	}
	whole := &record.Entry{}
	err = proto.Unmarshal(data, whole)
	return entryOf(key, whole), err
}

// decodeFields calls fn for the fields of a message until it returns false: with the value of a
// number, or the bytes of other fields.
func decodeFields(data []byte, fn func(number protowire.Number, value uint64, bytesOf []byte) (more bool)) error {
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeTag(data)
		if n < 0 {
			return fmt.Errorf("%w: decode a record: %w", engine.ErrDamaged, protowire.ParseError(n))
		}
		data = data[n:]
		var value uint64
		var bytesOf []byte
		switch kind {
		case protowire.VarintType:
			value, n = protowire.ConsumeVarint(data)
		case protowire.BytesType:
			bytesOf, n = protowire.ConsumeBytes(data)
		default:
			n = protowire.ConsumeFieldValue(number, kind, data)
		}
		if n < 0 {
			return fmt.Errorf("%w: decode a record: %w", engine.ErrDamaged, protowire.ParseError(n))
		}
		if data = data[n:]; !fn(number, value, bytesOf) {
			return nil
		}
	}
	return nil
}
