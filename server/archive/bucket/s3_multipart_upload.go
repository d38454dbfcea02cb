package bucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
)

// A large object is written with an S3 multipart upload. This file also removes the uploads that a killed process has left.

// partBytes is the size of the parts of a large object. Put holds one part in memory. S3 allows 10,000 parts, so an
// object can have 625 GiB. Some servers need all parts to have the same size.
const partBytes = 64 << 20

const (
	// abortTime limits the attempt to remove the parts of a failed upload.
	abortTime = 2 * time.Second
	// completeWithin is how long a server can take to join the parts.
	completeWithin = 15 * time.Minute
)

// putParts writes an object that consists of part and the rest of r.
func (s *s3) putParts(ctx context.Context, key string, part *bytes.Buffer, r io.Reader) (err error) {
	upload, err := s.core.NewMultipartUpload(ctx, s.bucket, key, putOptions())
	if err != nil {
		return err
	}
	s.uploads.Store(upload, nil)
	defer func() {
		s.uploads.Delete(upload)
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTime)
			defer cancel()
			_ = s.core.AbortMultipartUpload(ctx, s.bucket, key, upload) // if this fails, DropUnfinished does it later
		}
	}()
	var parts []minio.CompletePart
	var size int64
	for part.Len() > 0 {
		number, data := len(parts)+1, part.Bytes()
		sum, _ := contentMD5(bytes.NewReader(data)) // reading from memory cannot fail
		options := minio.PutObjectPartOptions{Md5Base64: sum, DisableContentSha256: true}
		written, err := s.core.PutObjectPart(ctx, s.bucket, key, upload, number, bytes.NewReader(data), int64(len(data)), options)
		if err != nil {
			return err
		}
		parts = append(parts, minio.CompletePart{PartNumber: number, ETag: written.ETag})
		size += int64(len(data))
		part.Reset()
		if _, err := part.ReadFrom(io.LimitReader(r, partBytes)); err != nil {
			return err
		}
	}
	return s.complete(ctx, key, size, func(ctx context.Context) error {
		_, err := s.core.CompleteMultipartUpload(ctx, s.bucket, key, upload, parts, putOptions())
		return err
	})
}

// complete sends the request that joins the parts of an object of the given size.
//
// This can take minutes. The response can get lost, or a proxy can give up. A repeated request then fails while the server still
// works, and finds no upload afterwards. So complete also watches whether the object appears.
func (s *s3) complete(ctx context.Context, key string, size int64, request func(context.Context) error) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithTimeout(ctx, completeWithin)
	defer cancel()
	// The watch recognises the new object by its size. If an object of that size exists already, or if that is not known, only the
	// response can tell the result.
	earlier, err := s.hasSize(ctx, key, size)
	if earlier || err != nil {
		return request(ctx)
	}
	results := make(chan error, 1)
	send := func() { requests.Go(func() { results <- request(ctx) }) }
	send()
	// Each pass waits for the response or for the next check, and then looks for the object. err is the error of the last request,
	// or nil while a request runs. The backoff gives the growing pauses between the checks, and ErrNotFound only tells it that the
	// object has not appeared yet.
	for checks := (Backoff{First: time.Second, Most: time.Minute}); ; {
		select {
		case err = <-results:
			if err == nil {
				return nil
			}
		case <-time.After(time.Until(checks.After(ErrNotFound))):
			// The last request has failed, but the server may still complete the upload. Send the request again.
			if err != nil {
				err = nil
				send()
			}
		}
		switch appeared, checkErr := s.hasSize(ctx, key, size); {
		case appeared:
			return nil
		case err != nil && (checkErr != nil || !mayStillComplete(err)):
			// The request has failed, and waiting is useless: the object cannot be watched, or the error is final.
			return err
		}
	}
}

// mayStillComplete reports whether the server can still be joining the parts after this error. It cannot if a retention policy
// or a lock protects the object, if it does not implement the request, or after a status 4xx that is not temporary.
func mayStillComplete(err error) bool {
	status := responseOf(err).StatusCode
	return !locked(responseOf(err)) && status != http.StatusNotImplemented &&
		(status/100 != 4 || status == http.StatusRequestTimeout || status == http.StatusConflict || status == http.StatusTooManyRequests)
}

// hasSize reports whether an object exists and has the given size, which is positive. It reads from the offset size-1 to the
// end, which gives exactly one byte for an object of that size.
func (s *s3) hasSize(ctx context.Context, key string, size int64) (bool, error) {
	body, _, err := s.get(ctx, key, size-1, ToEnd)
	if errors.Is(err, ErrNotFound) || errors.Is(err, ErrTooShort) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	defer body.Close()
	rest, err := io.ReadAll(io.LimitReader(body, 2))
	return len(rest) == 1, err
}

// DropUnfinished aborts the uploads below prefix that began before the given time, so that the server removes their parts.
func (s *s3) DropUnfinished(ctx context.Context, prefix string, before time.Time) error {
	const action = "remove unfinished uploads in"
	if err := checkPrefix(prefix); err != nil {
		return s.failed(action, prefix, err)
	}
	uploads, err := s.listUploads(ctx, prefix)
	if err == nil && len(uploads) == 0 {
		// MinIO takes the prefix for a whole key, and so finds nothing. List all uploads instead. Other servers may reject that
		// request, so its error is ignored.
		uploads, _ = s.listUploads(ctx, "")
	}
	if err != nil {
		return s.failed(action, prefix, err)
	}
	for _, upload := range uploads {
		// SeaweedFS does not say when an upload began, so all its uploads look old.
		// Skip the uploads that this process is writing, those outside the prefix, and those that are too young.
		if _, running := s.uploads.Load(upload.UploadID); running || !strings.HasPrefix(upload.Key, prefix) || !upload.Initiated.Before(before) {
			continue
		}
		err := s.core.AbortMultipartUpload(ctx, s.bucket, upload.Key, upload.UploadID)
		if err != nil && responseOf(err).Code != minio.NoSuchUpload {
			return s.failed(action, prefix, err)
		}
	}
	return nil
}

func (s *s3) listUploads(ctx context.Context, prefix string) (uploads []minio.ObjectMultipartInfo, err error) {
	for page := (minio.ListMultipartUploadsResult{IsTruncated: true}); page.IsTruncated; uploads = append(uploads, page.Uploads...) {
		if page, err = s.core.ListMultipartUploads(ctx, s.bucket, prefix, page.NextKeyMarker, page.NextUploadIDMarker, "", 1000); err != nil {
			return nil, err
		}
	}
	return uploads, nil
}
