# Alerts for Prometheus. Each says what to do. All members of a cluster must belong to one job whose
# name contains "keel"; deploy/README.md has the scrape configuration. promtool tests the alerts with
# alerts_test.yml.
groups:
  - name: keel
    rules:
      - alert: KeelMemberDown
        expr: up{job=~".*keel.*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} of {{ $labels.job }} does not answer Prometheus. Check whether
            keeld runs there and read its last log line (journalctl -u keeld). Writes need a
            majority of the members.
      - alert: KeelPeerUnreachable
        expr: etcd_network_active_peers == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has no connection to the member {{ $labels.Remote }}. If that
            member is running, check the network and the firewalls between the peer URLs.
      - alert: KeelNoLeader
        expr: etcd_server_has_leader == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} knows no leader, so it serves no writes and no linearizable
            reads. Start members until a majority is running, and check that they reach each other
            at their peer URLs.
      # Writes pause during each change of the leader. One change may be planned; four in 15 minutes
      # are not.
      - alert: KeelLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) >= 4
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has seen {{ printf "%.0f" $value }} new leaders in 15 minutes.
            Check for slow disks, an overloaded machine or packet loss. --election-timeout must be
            at least ten times the round-trip time between members.
      - alert: KeelMemberLags
        expr: >-
          (max by (job) (etcd_server_proposals_committed_total) - on (job) group_right
          ()
          etcd_server_proposals_applied_total) > 5000
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is {{ printf "%.0f" $value }} entries behind the last committed
            entry of {{ $labels.job }}. Check whether its disk or CPU is overloaded. Its
            serializable reads return old data.
      # Each write waits until a majority of the members has synced its log.
      - alert: KeelSlowLogDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            1 in 100 syncs of the log of {{ $labels.instance }} takes {{ humanizeDuration $value }}
            or longer. Put --data-dir on a separate or a faster disk. A leader with a slow disk
            loses the leadership.
      # Writes do not wait for these syncs. But slow ones show that the disk is overloaded, and the log
      # cannot be shortened before them.
      - alert: KeelSlowStateDisk
        expr: >-
          histogram_quantile(0.99, sum by (job, instance, le)
          (rate(etcd_disk_backend_commit_duration_seconds_bucket[5m]))) > 2
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            1 in 100 syncs of the state of {{ $labels.instance }} takes
            {{ humanizeDuration $value }} or longer. The disk of --data-dir is overloaded: find out
            what else writes to it.
      - alert: KeelSlowRequests
        expr: rate(keel_slow_requests_total[5m]) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has {{ printf "%.1f" $value }} slow calls per second. Its log
            lines with event=slow_request show what the calls wait for: a leader (leader_ms), disks
            or network (commit_ms), apply_ms, or large ranges (read_ms).
      - alert: KeelSlowApply
        expr: rate(etcd_server_slow_apply_total[5m]) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} applies committed entries slowly. Check for an overloaded disk,
            and for transactions and deletes with very many keys.
      # Without a quota, the metric is +Inf.
      - alert: KeelNearQuota
        expr: keel_live_bytes / (etcd_server_quota_backend_bytes > 0) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }}: the live keys and values use {{ humanizePercentage $value }} of
            the quota. Delete keys, or raise --quota-backend-bytes on all members. At 100% puts
            fail.
      - alert: KeelDiskNearlyFull
        expr: keel_disk_available_bytes < 2 * keel_disk_available_bytes_min
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has only {{ humanize1024 $value }}B of free disk space. Delete
            other files or keys, or enlarge the disk. Puts fail before it is full.
      - alert: KeelHistoryShortened
        expr: increase(keel_forced_compactions_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has deleted history early to free space, so watchers and undo
            reach less far back. Keep less history, raise the quota or enlarge the disk.
      - alert: KeelAlarmNoSpace
        expr: keel_alarm{alarm="NOSPACE"} == 1
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has raised the alarm NOSPACE, so puts fail. Delete keys, free
            disk space or raise the quota, then run: etcdctl alarm disarm.
      - alert: KeelAlarmCorrupt
        expr: keel_alarm{alarm="CORRUPT"} == 1
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has raised the alarm CORRUPT, so writes fail. Compare the members
            (etcdctl endpoint hashkv), replace those that differ from the majority, then run:
            etcdctl alarm disarm.
      - alert: KeelStandbyBehind
        expr: (keel_clock_seconds - keel_standby_complete_time_seconds > 60) and keel_standby == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            The standby {{ $labels.instance }} is more than a minute behind its source. Check that
            keelctl standby follow is running, and read its messages.
      # Both states are normal during a switchover, so these alerts leave time to finish it.
      - alert: KeelFenced
        expr: keel_fenced == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} is fenced by a switchover, so it refuses writes, renewals,
            linearizable reads and watches. Finish keelctl migrate --switch, move the clients and
            stop this cluster. Run keelctl switchover undo only if the target takes no writes.
      - alert: KeelLeasesHeld
        expr: keel_leases_held == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            No lease expires on {{ $labels.instance }}, so the locks of clients that have died stay
            taken. Stop all members of the source of the switchover, then run: keelctl switchover
            confirm.
      - alert: KeelArchiveBehind
        expr: keel_archive_alarm == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} cannot archive its writes, so the newest ones cannot be restored
            from the archive. Check the bucket or the directory, and look for event=archive_failed
            in the log. Clients can still write.
      - alert: KeelArchiveGap
        expr: increase(keel_archive_gaps_total[15m]) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} has deleted log entries that were not archived, so the moments in
            that gap cannot be restored. The log line with event=archive_gap gives the reason;
            keelctl archive status shows the start and the end of the gap.
      - alert: KeelDeadLetters
        expr: max by (job, queue) (keel_queue_dead_letters) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            Tasks of the queue {{ $labels.queue }} in {{ $labels.job }} have failed too often.
            keelctl queue dead shows their errors.
      - alert: KeelReadOnly
        expr: max by (job) (keel_read_only) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            The cluster {{ $labels.job }} refuses the writes of applications. Once the counters
            are raised after its restore, run keelctl settings reset read-only.
      - alert: KeelArchiveLost
        expr: keel_archive_lost > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            Objects of the archive of {{ $labels.job }} are missing or damaged, so some moments
            cannot be restored. keelctl archive verify names them. Put them back, and find out
            what has harmed them.
      - alert: KeelArchiveForked
        expr: keel_archive_forked == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            A copy of the disks of {{ $labels.job }} has written to its archive, so a restore will
            refuse to choose. Stop the copy, and run keelctl doctor for the next step.
      - alert: KeelRestoreFlagOutdated
        expr: keel_restore_flag_outdated == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            The flag --restore-from of {{ $labels.instance }} does not name the newest moment of the
            archive, so an unattended restore is not safe. Run keelctl doctor.
      - alert: KeelArchiveAmbiguous
        expr: keel_archive_ambiguous == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            The address of the archive of {{ $labels.job }} also has other clusters, so an
            unattended restore will refuse to choose. Run keelctl doctor.
      - alert: KeelArchiveUnwritable
        expr: keel_archive_unwritable == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} cannot write the archive, so nothing is archived while it leads.
            The log line with event=archive_failed says what to change.
      # Only the leader knows the moment. An idle cluster advances it about once a minute.
      - alert: KeelBackupStale
        expr: >-
          (time() - max by (job) (keel_archive_restorable_seconds) > 600)
          and on (job) (max by (job) (keel_archive_enabled) == 1)
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            No moment of the last ten minutes of {{ $labels.job }} can be restored from its archive.
            Run keelctl doctor, and check that all members can write it.
      - alert: KeelArchiveBaseFails
        expr: keel_archive_base_failed == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} cannot write a full backup, so a restore takes ever longer.
            The log line with event=archive_failed step=base gives the reason.
      - alert: KeelArchiveDeletesFail
        expr: keel_archive_cleaning_postponed == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} cannot check the archive or delete old objects. The log line with
            event=archive_cleaning_postponed gives the reason.
      - alert: KeelRehearsalFailed
        expr: keel_archive_rehearsal_failed == 1
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.job }} could not restore its archive in a rehearsal. Run keelctl
            snapshot save now, then keelctl archive verify. The log line with event=rehearsal_failed
            gives the reason.
      # The delay leaves time for the first rehearsal of a new cluster.
      - alert: KeelRehearsalOverdue
        expr: >-
          (time() - max by (job) (keel_archive_rehearsal_seconds)
          > 2 * max by (job) (keel_archive_rehearsal_interval_seconds))
          and on (job) (max by (job) (keel_archive_rehearsal_interval_seconds) > 0)
        for: 6h
        labels:
          severity: warning
        annotations:
          summary: >-
            No rehearsal of a restore of {{ $labels.job }} has passed for twice the usual interval.
            Look for event=rehearsal_skipped in the members' logs: a rehearsal needs free disk space
            and memory for a second copy of the data.
      # The hashes are comparable only if all members report the same index.
      - alert: KeelDivergence
        expr: >-
          (min by (job) (keel_state_hash_index) == max by (job) (keel_state_hash_index))
          and (min by (job) (keel_state_hash) != max by (job) (keel_state_hash))
        labels:
          severity: critical
        annotations:
          summary: >-
            The members of {{ $labels.job }} have different data at index
            {{ printf "%.0f" $value }}. Stop all writes, save a snapshot of each member, find the
            one whose keel_state_hash differs, and replace it (docs/reference/operations.md, Replacing).
      - alert: KeelLogDamaged
        expr: keel_raft_damaged == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            The log of {{ $labels.instance }} has lost entries that it may have acknowledged. The
            other members repair it automatically. If they do not, see docs/reference/recovery.md, A damaged
            log.
      - alert: KeelValuesDamaged
        expr: keel_damaged_value_files > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has damaged values that no peer has repaired. Check its disk, and
            see docs/reference/recovery.md, Damaged values.
      - alert: KeelStoreDamaged
        expr: keel_store_damaged == 1
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} has a damaged SSTable, and is no complete copy of the data. Check
            its disk, and see docs/reference/recovery.md, A damaged store.
      - alert: KeelScrubberFoundDamage
        expr: increase(keel_scrub_findings_total[1h]) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            The disk of {{ $labels.instance }} has returned damaged data in the last hour. Check the
            disk, even if the member has repaired the data.
      - alert: KeelFailedProposals
        expr: increase(etcd_server_proposals_failed_total[15m]) > 5
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ printf "%.0f" $value }} writes of clients of {{ $labels.instance }} have failed or
            have an unknown outcome in the last 15 minutes. Check for leader changes and overload
            (keel_proposals_pending_bytes).
      - alert: KeelManyFileDescriptors
        expr: process_open_fds{job=~".*keel.*"} / process_max_fds > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} uses {{ humanizePercentage $value }} of its allowed files and
            sockets. Raise LimitNOFILE of its service, or find the client that opens so many
            connections (keel_client_connections).
      - alert: KeelMemoryShort
        expr: process_resident_memory_bytes{job=~".*keel.*"} / keel_memory_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} uses {{ humanizePercentage $value }} of its memory limit. Give it
            more memory, or find out what uses it (keel_memory_bytes).
      - alert: KeelCannotRestart
        expr: keel_start_check_failed == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.instance }} could not start again: {{ $labels.reason }}. Correct this before
            you restart any member; keeld --check with its flags shows the details.
      - alert: KeelCertificateExpires
        expr: keel_tls_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: >-
            The certificate of the {{ $labels.port }} port of {{ $labels.instance }} expires in
            {{ humanizeDuration $value }}. After that, nobody can connect. Write a new certificate
            and key over the old files; keeld reads them without a restart.

      - alert: KeelOverloaded
        expr: rate(keel_admission_refused_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} refuses requests in the lane {{ $labels.lane }}. Find the client
            that sends too much and give it --rate-limits, or use faster machines.

      - alert: KeelAuditLinesLost
        expr: increase(keel_audit_lines_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.instance }} cannot write its whole audit log. Check the disk of
            --audit-log-path, or record less with --audit-log-rules.
