package access

// Filtered reads a page of a list and leaves out what the caller may not see. It reads on until the page is full. If
// shown is nil, the caller may see nothing.
func Filtered[T any](limit int, cursor string, shown func(*T) bool, read func(limit int, cursor string) ([]T, string, error)) (page []T, next string, err error) {
	if shown == nil {
		return nil, "", nil
	}
	for next = cursor; ; {
		var more []T
		if more, next, err = read(limit-len(page), next); err != nil {
			return nil, "", err
		}
		for i := range more {
			if shown(&more[i]) {
				page = append(page, more[i])
			}
		}
		if next == "" || len(page) == limit {
			return page, next, nil
		}
	}
}
