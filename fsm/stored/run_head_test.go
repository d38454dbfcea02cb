package stored

import (
	"cmp"
	"errors"
	"hash/crc32"
	"os"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
)

func TestHeadRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *Head {
		h := draw[Head](t, "head")
		if d := h.Dispatch; d != nil {
			d.Slot, d.Stop, d.Await.Message = d.Slot%(command.SlotLeft+1), d.Stop%(event.StopExpiry+1), d.Await.Message && !d.Await.Retry
			if d.TakenOver = d.TakenOver || d.Streak != (command.Streak{}); d.Streak == (command.Streak{}) { // these come with a takeover
				d.LateDeaths, d.Owed = 0, 0
			}
			d.HoldsQueue = d.HoldsQueue && h.Tagged
			if d.GivenBack.By == "" {
				d.GivenBack = command.GivenBack{}
			}
			d.Priority = rapid.SampledFrom(append([]event.Priority{""}, priorities...)).Draw(t, "priority")
			d.CallerStatus = rapid.SampledFrom([]event.Status{"", event.StatusCompleted, event.StatusLost}).Draw(t, "caller")
			if d.Turn = rapid.SampledFrom([]command.Turn{command.TurnCome, command.TurnQueued, command.TurnSkipped, command.TurnPassed}).Draw(t, "turn"); d.Turn != command.TurnQueued {
				d.NewestInterrupted = StreamID{}
			}
		}
		if !h.Tagged {
			h.Independent, h.Needs, h.Recorded, h.Error = false, 0, event.RecordedTimes{}, nil
		} else { // a tagged head has no empty parts
			h.SetDispatch(h.Dispatch.OrZero())
			if OrZero(h.Origin) == (Origin{}) {
				h.Origin = nil
			}
			if OrZero(h.Error) == (event.RunError{}) {
				h.Error = nil
			}
		}
		h.Status = rapid.SampledFrom(Statuses).Draw(t, "status")
		h.Lease = rapid.SampledFrom(leaseStates).Draw(t, "lease")
		h.OpenSeqs, h.Acquired, h.Earlier = nil, nil, nil
		for range rapid.IntRange(0, MaxEarlier).Draw(t, "earlier") {
			h.Earlier = append(h.Earlier, draw[event.EpochHolder](t, "holder"))
		}
		for range rapid.IntRange(0, MaxAcquisitions).Draw(t, "acquisitions") {
			h.Acquired = append(h.Acquired, draw[Acquisition](t, "acquisition"))
		}
		for range rapid.IntRange(0, 5).Draw(t, "open") {
			h.OpenSeqs = append(h.OpenSeqs, draw[uint64](t, "seq"))
		}
		return &h
	}, (*Head).encode, pointed(DecodeHead))
}

func TestSpanRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, func(t *rapid.T) *grammar.Span {
		s := draw[grammar.Span](t, "span")
		return &s
	}, encodeSpan, pointed(decodeSpan))
}

func TestHeadOfANewerLevelIsNoDamage(t *testing.T) {
	t.Parallel()
	b := (&Head{ID: "r", Status: event.StatusRunning, Tagged: true}).encode()
	b[1] = byte(event.LevelCurrent + 1)
	if _, err := DecodeHead(b); !errors.Is(err, errNewer) {
		t.Errorf("a higher level gives %v", err)
	}
	unknownTag := []byte{headVersionTagged, byte(event.LevelCurrent), 127, 0}
	if _, err := DecodeHead(unknownTag); !errors.Is(err, ErrDamaged) {
		t.Errorf("an unknown tag gives %v", err)
	}
}

// The file has a head of level 19 in which each field has a value that follows from its name. So a tag that has moved shows.
func TestTaggedHeadStaysReadable(t *testing.T) {
	t.Parallel()
	var want Head
	nameValues(reflect.ValueOf(&want).Elem(), "")
	want.Status, want.Lease = event.StatusLost, event.LeaseStateHeld
	stored, err := os.ReadFile("testdata/tagged-head.bin")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecodeHead(stored); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v: %v", got, want, err)
	}
}

// namesInFile has the names from which the values in tagged-head.bin follow, for the fields that have another name in Go.
var namesInFile = map[string]string{"Resumes": "Answers", "NewestInterrupted": "NewestAsker"}

// nameValues gives each field below v a value that is not zero. Leave out the fields of later levels here.
func nameValues(v reflect.Value, path string) {
	number := 1 + uint64(crc32.ChecksumIEEE([]byte(path))%250)
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			name := v.Type().Field(i).Name
			nameValues(v.Field(i), path+"."+cmp.Or(namesInFile[name], name))
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		nameValues(v.Elem(), path)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		nameValues(v.Index(0), path)
	case reflect.Array:
		nameValues(v.Index(0), path)
	case reflect.String:
		v.SetString(path)
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(int64(number))
	default:
		v.SetUint(number)
	}
}
