# Alarms on runlog for Prometheus. The job that scrapes the nodes can have any name, and other targets.
#
# The link of each alarm, runbook_url, opens the page that says what it means and what to do. A node that is up serves it.
# Port 9437 serves only metrics in the Kubernetes manifests, so the links use port 4437 instead.
# If the nodes serve HTTPS, replace http:// by https:// in this file.
groups:
  - name: runlog
    rules:
      - alert: RunlogNodeDown
        # Prometheus drops the target of a missing pod, so the other nodes report it. In a job of its own, a failed scrape counts, too.
        expr: max by (job, namespace, member) (runlog_raftlog_member_unreachable) > 0 or up{job="runlog"} == 0 or runlog_repairing > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.member $labels.instance }} does not answer, or is under repair"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlognodedown
      - alert: RunlogNoLeader
        expr: (max(runlog_raftlog_leader) or vector(0)) < 1 # nodes that are down or suspended say nothing
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "No node leads; nothing can be written"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlognoleader
      - alert: RunlogLeaderMoves
        expr: sum(increase(runlog_raftlog_leaderships_total[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "Leadership moves again and again"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogleadermoves
      - alert: RunlogNodeBehind
        expr: scalar(max(runlog_raftlog_commit_index)) - runlog_raftlog_applied_index > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlognodebehind
      - alert: RunlogStatesDiffer
        expr: max(runlog_raftlog_differing_members) > 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: "Nodes hold different states"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogstatesdiffer
      - alert: RunlogScheduleSkips
        expr: max(runlog_schedules_skipping) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules keep skipping their times"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogscheduleskips
      - alert: RunlogNodeDamaged
        expr: increase(runlog_repairs_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had to replace its {{ $labels.part }}"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlognodedamaged
      - alert: RunlogScrubOverdue
        expr: time() - ((runlog_scrubbed_timestamp_seconds > 0) or (process_start_time_seconds and runlog_scrubbed_timestamp_seconds)) > 3 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not checked its disk for three days"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogscruboverdue
      - alert: RunlogDiskLow
        expr: runlog_disk_free_bytes < 2 * runlog_disk_low_bytes
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left on its disk"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogdisklow
      - alert: RunlogDiskSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(runlog_raftlog_store_logs_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} takes {{ $value | humanizeDuration }} to write its log"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogdiskslow
      - alert: RunlogFlushBehind
        expr: rate(runlog_apply_stalls_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write as fast as it applies"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogflushbehind
      - alert: RunlogWritesRefused
        expr: sum by (outcome) (rate(runlog_raftlog_proposals_total{outcome=~"overloaded|no_space|unavailable|unknown"}[5m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Writes end as {{ $labels.outcome }}"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogwritesrefused
      - alert: RunlogReadersCutOff
        expr: rate(runlog_gateway_slow_tails_total[5m]) > 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "Readers of {{ $labels.instance }} are too slow"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogreaderscutoff
      - alert: RunlogRunsUnreadable
        expr: increase(runlog_runs_unreadable_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot read a run that it should judge"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogrunsunreadable
      - alert: RunlogHostsLost
        expr: sum(increase(runlog_runs_ended_total{reason="host_lost"}[10m])) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs lost their hosts in ten minutes"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runloghostslost
      - alert: RunlogNoHost
        expr: max by (agent) (runlog_unserved_runs) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} ready runs of the agent "{{ $labels.agent }}" have no host'
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlognohost
      - alert: RunlogArchiveStopped
        expr: max by (code) (runlog_archive_problem{code!="archive_damaged"}) > 0 or sum by (code) (rate(runlog_gateway_problems_total{code="archive_unavailable"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The archive does not work: {{ $labels.code }}"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogarchivestopped
      - alert: RunlogBackupBehind
        expr: max(runlog_archive_backup_lag_seconds * runlog_archive_enabled) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The backup lacks the writes of the last {{ $value | humanizeDuration }}"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogbackupbehind
      - alert: RunlogArchiveDamaged
        expr: max(runlog_archive_damaged_packs) > 0 or max(runlog_archive_problem{code="archive_damaged"}) > 0 or sum(increase(runlog_gateway_problems_total{code="archive_damaged"}[10m])) > 0
        labels: {severity: critical}
        annotations:
          summary: "Objects in the archive are missing or were changed"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogarchivedamaged
      - alert: RunlogErasureOverdue
        expr: time() - (min(runlog_archive_oldest_erasure_timestamp_seconds > 0) or (runlog_erasure_pending_timestamp_seconds > 0)) > 18 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.instance `The archive` }} may still have content that was deleted {{ $value | humanizeDuration }} ago"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogerasureoverdue
      - alert: RunlogCertificateExpires
        expr: runlog_certificate_expires_timestamp_seconds - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogcertificateexpires
      - alert: RunlogDefect
        expr: increase(runlog_gateway_problems_total{code="internal"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answered 500"
          runbook_url: http://{{ with query "runlog_raftlog_term" }}{{ . | first | label "instance" | reReplaceAll ":9437$" ":4437" }}{{ end }}/docs/howto/monitor.md#runlogdefect
