// Package timetable computes the times of a schedule from its cron expression and its zone.
package timetable
