package bucket

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

// This file turns the errors of an S3 server into the errors of this package, with advice for the operator.

// responseOf returns the response of the server that caused err, or the zero value.
func responseOf(err error) minio.ErrorResponse {
	response, _ := errors.AsType[minio.ErrorResponse](err)
	return response
}

// hasS3ErrorBody reports whether a response had an S3 error as its body. The library also invents codes for other
// bodies. But a 404 of a reverse proxy does not mean that an object is missing.
func hasS3ErrorBody(response minio.ErrorResponse) bool { return response.XMLName.Local == "Error" }

// locked reports whether a server has declined to change an object because of a retention policy, a hold or a lock. The codes
// are those of Google Cloud Storage and R2. Other servers say it only in the message.
func locked(r minio.ErrorResponse) bool {
	text := strings.ToLower(r.Code + " " + r.Message)
	has := func(part string) bool { return strings.Contains(text, part) }
	return r.StatusCode/100 == 4 && slices.ContainsFunc([]string{
		"retentionpolicynotmet", "objectunderactivehold", "objectlockedbybucketpolicy", "worm protected", "protected by object lock",
	}, has)
}

// failed adds the action and the cause to an error, which may be nil.
func (s *s3) failed(action, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s/%s: %w", action, s, key, s.explain(err))
}

// explain returns err in words for an operator. It returns a [permanentError] for some causes that a retry does not cure.
func (s *s3) explain(err error) error {
	server, r := s.core.EndpointURL().Host, responseOf(err)
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%s did not respond in time: %w", server, err)
	case r.StatusCode == 0:
		// The error is no response of the server, for example a refused connection.
		return err
	case !hasS3ErrorBody(r):
		return fmt.Errorf("%s responded %d %s, without an S3 error: check the endpoint and any proxy before it", server, r.StatusCode, http.StatusText(r.StatusCode))
	case r.Code == minio.NoSuchBucket:
		return fmt.Errorf("%w at %s: create it, or correct the URL", ErrNoBucket, server)
	case locked(r):
		return fmt.Errorf("%w: remove its retention policy or lock (%s responded %s: %s)", ErrLocked, server, r.Code, r.Message)
	case r.Code == "RequestTimeTooSkewed":
		return permanentError{fmt.Errorf("the clocks of this machine and of %s differ too much (%s)", server, r.Code)}
	case r.Region != "" && (r.Code == "PermanentRedirect" || r.Code == minio.AuthorizationHeaderMalformed || r.Code == minio.InvalidRegion):
		return permanentError{fmt.Errorf("the bucket is in the region %s: give it with --archive-region (%s)", r.Region, r.Code)}
	case r.Code == "InvalidObjectState":
		return permanentError{fmt.Errorf("the object is in a storage class that cannot be read: restore it, and remove the lifecycle rule (%s)", r.Code)}
	case r.StatusCode == http.StatusForbidden, r.StatusCode == http.StatusUnauthorized, r.Code == "ExpiredToken", r.Code == "InvalidToken":
		return fmt.Errorf("%w: check the credentials and their permissions (%s responded %s: %s)", ErrDenied, server, r.Code, r.Message)
	}
	err = fmt.Errorf("%s responded %d %s: %s", server, r.StatusCode, r.Code, r.Message)
	switch r.StatusCode {
	case http.StatusMethodNotAllowed, http.StatusNotImplemented, http.StatusInsufficientStorage:
		return permanentError{err}
	}
	return err
}
