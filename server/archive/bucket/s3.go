package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"
)

// This file implements [Store] with an S3 bucket. The other s3_*.go files have the client's setup, errors and large uploads.

// requestBytes is the most that Put sends in one request. S3 allows 5 GiB.
const requestBytes = 1 << 30

// s3 is a whole S3 bucket. It uses the requests of minio.Core, because these are one HTTP request each.
type s3 struct {
	core   minio.Core
	bucket string
	// uploads has the ids of the multipart uploads that Put is writing now, so that DropUnfinished spares them.
	uploads sync.Map
}

// putOptions makes a request without signed chunks or checksum trailers, which many servers reject. Content-MD5
// protects the data instead.
func putOptions() minio.PutObjectOptions {
	return minio.PutObjectOptions{DisableContentSha256: true}
}

func contentMD5(r io.Reader) (string, error) {
	sum := md5.New()
	_, err := io.Copy(sum, r)
	return base64.StdEncoding.EncodeToString(sum.Sum(nil)), err
}

func (s *s3) String() string { return "s3://" + s.bucket }

// section is data that can be read again without a copy in memory.
type section interface {
	io.ReaderAt
	io.Seeker
	Size() int64
}

func (s *s3) Put(ctx context.Context, key string, r io.Reader) error {
	return s.failed("write", key, s.putAny(ctx, key, r))
}

// putAny writes an object with one request if it can, and otherwise with a multipart upload. If the size of r is unknown, it
// reads the first part into memory to find out.
func (s *s3) putAny(ctx context.Context, key string, r io.Reader) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	if data, ok := r.(section); ok && data.Size() <= requestBytes {
		return s.put(ctx, key, data, putOptions())
	}
	var part bytes.Buffer
	part.Grow(partBytes + bytes.MinRead) // growing in steps would need three times the memory
	n, err := part.ReadFrom(io.LimitReader(r, partBytes))
	switch {
	case errors.Is(err, errTrial):
		// This is no real upload: [Try] tests whether multipart uploads are allowed, with a reader that fails with errTrial.
		// So go on, and begin one. r fails again after the first part, which aborts it.
	case err != nil:
		return err
	case n < partBytes:
		return s.put(ctx, key, bytes.NewReader(part.Bytes()), putOptions())
	}
	return s.putParts(ctx, key, &part, r)
}

// put writes the unread bytes of data with one request.
func (s *s3) put(ctx context.Context, key string, data section, options minio.PutObjectOptions) error {
	from, err := data.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	size := data.Size() - from
	sum, err := contentMD5(io.NewSectionReader(data, from, size))
	if err == nil {
		_, err = s.core.PutObject(ctx, s.bucket, key, io.NewSectionReader(data, from, size), size, sum, "", options)
	}
	// A bucket that locks its objects rejects a second write of the same key. The client repeats a request whose response was
	// lost. So if the object has the right content, the first attempt has succeeded.
	if locked(responseOf(err)) && s.hasMD5(ctx, key, sum) {
		return nil
	}
	return err
}

// hasMD5 reports whether an object can be read and has this checksum.
func (s *s3) hasMD5(ctx context.Context, key, sum string) bool {
	body, _, err := s.get(ctx, key, 0, ToEnd)
	if err != nil {
		return false
	}
	defer body.Close()
	found, err := contentMD5(body)
	return err == nil && found == sum
}

func (s *s3) Swap(ctx context.Context, key string, old, next []byte) error {
	return s.failed("replace", key, s.swap(ctx, key, old, next))
}

// swap is a compare-and-swap. It reads and compares the object. Then it writes under the condition that the object still has the
// ETag that was read, or still does not exist.
func (s *s3) swap(ctx context.Context, key string, old, next []byte) error {
	found, etag, err := s.readSmall(ctx, key)
	// compare returns ErrChanged if the object does not have the content old. A nil old means that it must not exist.
	if err := compare(old, found, err); err != nil {
		return err
	}
	options := putOptions()
	if old == nil {
		options.SetMatchETagExcept("*")
	} else {
		options.SetMatchETag(etag)
	}
	err = s.put(ctx, key, bytes.NewReader(next), options)
	// The first case has the statuses with which servers reject a condition, because it is false or because they do not support
	// it. A success and all other errors are final.
	switch responseOf(err).StatusCode {
	case http.StatusPreconditionFailed, http.StatusConflict, http.StatusNotFound, http.StatusBadRequest, http.StatusNotImplemented:
	default:
		return err
	}
	// The server has rejected the condition. The present content shows why.
	found, _, readErr := s.readSmall(ctx, key)
	if readErr == nil && bytes.Equal(found, next) {
		return nil // the first attempt succeeded, its response was lost, and the client tried again
	}
	if err := compare(old, found, readErr); err != nil {
		return err
	}
	if responseOf(err).StatusCode == http.StatusConflict {
		return err // another write is in progress
	}
	return s.put(ctx, key, bytes.NewReader(next), putOptions()) // the server does not support conditions
}

// readSmall returns a whole object and its ETag.
func (s *s3) readSmall(ctx context.Context, key string) ([]byte, string, error) {
	body, etag, err := s.get(ctx, key, 0, ToEnd)
	if err != nil {
		return nil, "", err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	return data, etag, err
}

func (s *s3) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	body, _, err := s.get(ctx, key, offset, length)
	return body, s.failed("read", key, err)
}

func (s *s3) get(ctx context.Context, key string, offset, length int64) (body io.ReadCloser, etag string, err error) {
	if err := errors.Join(CheckKey(key), checkRange(offset, length)); err != nil {
		return nil, "", err
	}
	var options minio.GetObjectOptions
	if length != ToEnd {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	} else if offset > 0 {
		options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
	}
	body, info, header, err := s.core.GetObject(ctx, s.bucket, key, options)
	switch response := responseOf(err); {
	case response.Code == minio.NoSuchKey && hasS3ErrorBody(response):
		return nil, "", ErrNotFound
	case response.StatusCode == http.StatusRequestedRangeNotSatisfiable:
		return nil, "", ErrTooShort
	case err != nil:
		return nil, "", err
	}
	if length != ToEnd || offset > 0 {
		if err := checkContentRange(header.Get("Content-Range"), info.Size, offset, length); err != nil {
			body.Close()
			return nil, "", err
		}
	}
	return body, info.ETag, nil
}

// checkContentRange checks that a response of size bytes is the requested range.
func checkContentRange(header string, size, offset, length int64) error {
	first, last, total := int64(0), size-1, size // without the header, the response is the whole object
	if header != "" {
		if _, err := fmt.Sscanf(header, "bytes %d-%d/%d", &first, &last, &total); err != nil {
			return fmt.Errorf("the server sent the invalid Content-Range %q", header)
		}
	}
	if length == ToEnd {
		// At least the byte at offset must exist.
		length = max(total-offset, 1)
	}
	switch {
	// The total is negative if the response has no length.
	case total >= 0 && offset+length > total:
		return ErrTooShort
	case first != offset || last != offset+length-1:
		return errors.New("the server or a proxy before it did not send the requested range of bytes")
	}
	return nil
}

func (s *s3) List(ctx context.Context, prefix string) ([]Object, error) {
	var objects []Object
	err := s.list(ctx, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}, func(o minio.ObjectInfo) bool {
		if CheckKey(o.Key) == nil { // some tools create an empty object for each folder
			objects = append(objects, Object{o.Key, o.Size})
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Key, b.Key) }) // not every server sorts
	return objects, nil
}

func (s *s3) Folders(ctx context.Context, folder string) ([]string, error) {
	var listed, names []string
	err := s.list(ctx, minio.ListObjectsOptions{Prefix: folder}, func(o minio.ObjectInfo) bool {
		if name, ok := strings.CutSuffix(strings.TrimPrefix(o.Key, folder), "/"); ok && CheckKey(name) == nil {
			listed = append(listed, name)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(listed)
	// SeaweedFS also lists folders whose objects were deleted. So a folder counts only if a second listing finds an object in it.
	for _, name := range listed {
		err := s.list(ctx, minio.ListObjectsOptions{Prefix: folder + name + "/", Recursive: true, MaxKeys: 10}, func(o minio.ObjectInfo) bool {
			if CheckKey(o.Key) != nil {
				return true
			}
			names = append(names, name)
			return false
		})
		if err != nil {
			return nil, err
		}
	}
	return names, nil
}

// list visits the entries of a listing until visit returns false.
func (s *s3) list(ctx context.Context, options minio.ListObjectsOptions, visit func(minio.ObjectInfo) bool) error {
	if err := checkPrefix(options.Prefix); err != nil {
		return s.failed("list", options.Prefix, err)
	}
	options.FetchOwner = new(false)
	for o := range s.core.ListObjectsIter(ctx, s.bucket, options) {
		if o.Err != nil || !visit(o) {
			return s.failed("list", options.Prefix, o.Err)
		}
	}
	return s.failed("list", options.Prefix, ctx.Err()) // a cancelled listing ends early without an error
}

func (s *s3) Delete(ctx context.Context, key string) error {
	err := CheckKey(key)
	if err == nil {
		err = s.core.RemoveObject(ctx, s.bucket, key, minio.RemoveObjectOptions{})
	}
	if response := responseOf(err); response.Code == minio.NoSuchKey && hasS3ErrorBody(response) {
		return nil
	}
	return s.failed("delete", key, err)
}
