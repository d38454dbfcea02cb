// Package schedules serves /v1/schedules. It only checks and stores schedules: the leader creates their runs.
package schedules
