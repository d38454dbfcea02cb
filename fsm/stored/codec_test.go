package stored

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// recode decodes the value of a key and encodes it again. Segments are only read: another version of zstd may compress
// them differently.
func recode(p *packer, key, value []byte) ([]byte, error) {
	switch key[0] {
	case keyMeta:
		m, err := decodeMeta(badgerdb.Seal(MetaKey, bytes.Clone(value)))
		return m.Encode(), err
	case KeyName, keyStreamName:
		n, err := DecodeName(value)
		return encodeName(n), err
	case KeyHead:
		if IsDeleted(value) {
			return value, nil
		}
		h, err := DecodeHead(value)
		if err != nil {
			return nil, err
		}
		return h.encode(), nil
	case KeySpan:
		s, err := decodeSpan(value)
		return encodeSpan(&s), err
	case KeyProducer:
		return encoded(decodeProducer(value))((*Producer).encode)
	case keyLock:
		return encoded(decodeLock(value))((*Lock).Encode)
	case keyRoster:
		return encoded(decodeRoster(value))(EncodeRoster)
	case KeyStream:
		if IsDeleted(value) {
			return value, nil
		}
		return encoded(DecodeStream(value))((*Stream).Encode)
	case KeySubscription:
		if len(key) == 1 || bytes.Equal(value, Forgotten) {
			return value, nil
		}
		return encoded(decodeSubscription(command.SubscriptionID(key[1:]), value))((*Subscription).Encode)
	case keyAccessKey:
		if bytes.Equal(value, Forgotten) {
			return value, nil
		}
		return encoded(decodeAccessKey(event.KeyID(key[1:]), value))(EncodeAccessKey)
	case keySubscribed:
		if bytes.Equal(value, Forgotten) {
			return value, nil
		}
		return encoded(decodeLink(value))((*Link).Encode)
	case keyThreadHead:
		if len(key) > 17 {
			at, err := decodeOccupant(value)
			return at.encode(), err
		}
		t, err := decodeThread(value)
		return t.encode(), err
	case keyInterrupt:
		if len(value) == 0 {
			return value, nil
		}
		return encoded(decodeInterrupt(value))((*Interrupt).Encode)
	case keyArchive:
		return encoded(decodeArchive(value))((*Archive).Encode)
	case keyPack:
		if len(value) == 0 {
			return value, nil
		}
		return encoded(DecodePack(command.PackID{}, value))((*Pack).Encode)
	case KeyPointer:
		if len(value) == 0 {
			return value, nil
		}
		return encoded(DecodePointer(StreamID{}, value))((*Pointer).Encode)
	case KeySegment:
		s, err := decodeSegment(key, badgerdb.Seal(key, bytes.Clone(value)), p)
		if err == nil {
			err = s.each(s.first, func(event.Record) bool { return true })
		}
		return value, err
	}
	return value, nil // no more than bytes
}

func encoded[T any](v *T, err error) func(encode func(*T) []byte) ([]byte, error) {
	return func(encode func(*T) []byte) ([]byte, error) {
		if err != nil {
			return nil, err
		}
		return encode(v), nil
	}
}

// roundTrip checks that what is encoded is decoded to the same value.
func roundTrip[T any](t *testing.T, value func(*rapid.T) *T, encode func(*T) []byte, decode func([]byte) (*T, error)) {
	t.Helper()
	rapid.Check(t, func(t *rapid.T) {
		want := value(t)
		if got, err := decode(encode(want)); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v is read as %+v, %v", want, got, err)
		}
	})
}

func draw[T any](t *rapid.T, label string) T { return rapid.Make[T]().Draw(t, label) }

func pointed[T any](decode func([]byte) (T, error)) func([]byte) (*T, error) {
	return func(b []byte) (*T, error) {
		v, err := decode(b)
		return &v, err
	}
}

// Every value that the first release stored is read, and written with the same bytes.
func TestFirstReleaseValues(t *testing.T) {
	t.Parallel()
	f, err := os.Open(filepath.Join("testdata", "first-release.backup"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, export, err := OpenBackup(f)
	if err != nil {
		t.Fatal(err)
	}
	p, err := newPacker()
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	kinds := make(map[byte]bool)
	err = readExport(export, func(key, sealed []byte) error {
		value, err := badgerdb.Unseal(key, sealed)
		if err != nil {
			return err
		}
		kinds[key[0]] = true
		switch got, err := recode(p, key, value); {
		case err != nil:
			t.Errorf("key %q: %v", key, err)
		case !bytes.Equal(got, value):
			t.Errorf("key %q: the value %x is written as %x", key, value, got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range replicated {
		newer := []byte{keyAccessKey, KeyPointer, keyArchive, keyPack, keyPackRuns, keyAgents, keySchedule} // than the first release
		if !kinds[kind] && !bytes.Contains(newer, []byte{kind}) {
			t.Errorf("the backup has no key %q", kind)
		}
	}
}

// FuzzValues: a damaged value is an error, never a panic. A value that is read can be written and read again.
func FuzzValues(f *testing.F) {
	for _, kind := range replicated {
		f.Add(kind, []byte{1, 0, 0, 0})
	}
	p, err := newPacker()
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(p.close)
	f.Fuzz(func(t *testing.T, kind byte, value []byte) {
		for _, size := range []int{17, 25} { // heads of threads and positions in them differ only by the key's length
			key := make([]byte, size)
			if key[0] = kind; kind == KeySegment && size < 25 {
				continue
			}
			once, err := recode(p, key, value)
			if err != nil {
				if !errors.Is(err, ErrDamaged) && !errors.Is(err, errNewer) {
					t.Errorf("kind %q: %v is no damage", kind, err)
				}
				continue
			}
			if again, err := recode(p, key, once); err != nil || !bytes.Equal(once, again) {
				t.Errorf("kind %q: %x is read as %x, and that as %x: %v", kind, value, once, again, err)
			}
		}
	})
}
