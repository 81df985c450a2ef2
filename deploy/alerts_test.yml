# Tests of the alerts. In every test, the series named "bad" must cause the listed alerts, and the good
# series must cause none. deploy/README.md has the command that runs them.
rule_files:
  - alerts.yml
evaluation_interval: 30s
tests:
  - name: KeelMemberDown
    interval: 1m
    input_series:
      - series: 'up{job="keel", instance="bad"}'
        values: 0x30
      - series: 'up{job="keel", instance="good"}'
        values: 1x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelMemberDown
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad of keel does not answer Prometheus. Check whether keeld runs there and read its
                last log line (journalctl -u keeld). Writes need a majority of the members.
  - name: KeelPeerUnreachable
    interval: 1m
    input_series:
      - series: 'etcd_network_active_peers{job="keel", instance="bad", Remote="a1"}'
        values: 0x30
      - series: 'etcd_network_active_peers{job="keel", instance="good", Remote="a1"}'
        values: 1x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelPeerUnreachable
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
              Remote: a1
            exp_annotations:
              summary: >-
                bad has no connection to the member a1. If that member is running, check the network
                and the firewalls between the peer URLs.
  - name: KeelNoLeader
    interval: 1m
    input_series:
      - series: 'etcd_server_has_leader{job="keel", instance="bad"}'
        values: 0x30
      - series: 'etcd_server_has_leader{job="keel", instance="good"}'
        values: 1x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelNoLeader
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad knows no leader, so it serves no writes and no linearizable reads. Start members
                until a majority is running, and check that they reach each other at their peer
                URLs.
  - name: KeelLeaderChanges
    interval: 1m
    input_series:
      - series: 'etcd_server_leader_changes_seen_total{job="keel", instance="bad"}'
        values: 0+1x40
      - series: 'etcd_server_leader_changes_seen_total{job="keel", instance="good"}'
        values: 0x20 1x20
    alert_rule_test:
      - eval_time: 30m
        alertname: KeelLeaderChanges
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad has seen 15 new leaders in 15 minutes. Check for slow disks, an overloaded
                machine or packet loss. --election-timeout must be at least ten times the round-trip
                time between members.
  - name: KeelMemberLags
    interval: 1m
    input_series:
      - series: 'etcd_server_proposals_committed_total{job="keel", instance="good"}'
        values: 0+6000x30
      - series: 'etcd_server_proposals_committed_total{job="keel", instance="bad"}'
        values: 0+6000x30
      - series: 'etcd_server_proposals_applied_total{job="keel", instance="good"}'
        values: 0+6000x30
      - series: 'etcd_server_proposals_applied_total{job="keel", instance="bad"}'
        values: 0+100x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelMemberLags
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad is 59000 entries behind the last committed entry of keel. Check whether its disk
                or CPU is overloaded. Its serializable reads return old data.
  - name: KeelSlowLogDisk
    interval: 1m
    input_series:
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keel", instance="bad", le="0.256"}'
        values: 0+90x30
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keel", instance="bad", le="4.096"}'
        values: 0+100x30
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keel", instance="bad", le="+Inf"}'
        values: 0+100x30
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keel", instance="good", le="0.256"}'
        values: 0+100x30
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keel", instance="good", le="4.096"}'
        values: 0+100x30
      - series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="keel", instance="good", le="+Inf"}'
        values: 0+100x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelSlowLogDisk
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                1 in 100 syncs of the log of bad takes 3.712s or longer. Put --data-dir on a
                separate or a faster disk. A leader with a slow disk loses the leadership.
  - name: KeelSlowStateDisk
    interval: 1m
    input_series:
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="keel", instance="bad", le="1.024"}'
        values: 0+90x30
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="keel", instance="bad", le="4.096"}'
        values: 0+100x30
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="keel", instance="bad", le="+Inf"}'
        values: 0+100x30
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="keel", instance="good", le="1.024"}'
        values: 0+100x30
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="keel", instance="good", le="4.096"}'
        values: 0+100x30
      - series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="keel", instance="good", le="+Inf"}'
        values: 0+100x30
    alert_rule_test:
      - eval_time: 25m
        alertname: KeelSlowStateDisk
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                1 in 100 syncs of the state of bad takes 3.789s or longer. The disk of --data-dir is
                overloaded: find out what else writes to it.
  - name: KeelSlowRequests
    interval: 1m
    input_series:
      - series: 'keel_slow_requests_total{job="keel", instance="bad"}'
        values: 0+600x30
      - series: 'keel_slow_requests_total{job="keel", instance="good"}'
        values: 0+6x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelSlowRequests
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad has 10.0 slow calls per second. Its log lines with event=slow_request show what
                the calls wait for: a leader (leader_ms), disks or network (commit_ms), apply_ms, or
                large ranges (read_ms).
  - name: KeelSlowApply
    interval: 1m
    input_series:
      - series: 'etcd_server_slow_apply_total{job="keel", instance="bad"}'
        values: 0+60x30
      - series: 'etcd_server_slow_apply_total{job="keel", instance="good"}'
        values: 0+1x30
    alert_rule_test:
      - eval_time: 25m
        alertname: KeelSlowApply
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad applies committed entries slowly. Check for an overloaded disk, and for
                transactions and deletes with very many keys.
  - name: KeelNearQuota
    interval: 1m
    input_series:
      - series: 'keel_live_bytes{job="keel", instance="bad"}'
        values: 90x30
      - series: 'keel_live_bytes{job="keel", instance="good"}'
        values: 10x30
      - series: 'etcd_server_quota_backend_bytes{job="keel", instance="bad"}'
        values: 100x30
      - series: 'etcd_server_quota_backend_bytes{job="keel", instance="good"}'
        values: Inf+0x30
      - series: 'keel_live_bytes{job="keel", instance="roomy"}'
        values: 70x30
      - series: 'etcd_server_quota_backend_bytes{job="keel", instance="roomy"}'
        values: 100x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelNearQuota
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad: the live keys and values use 90% of the quota. Delete keys, or raise
                --quota-backend-bytes on all members. At 100% puts fail.
  - name: KeelDiskNearlyFull
    interval: 1m
    input_series:
      - series: 'keel_disk_available_bytes{job="keel", instance="bad"}'
        values: 1610612736x30
      - series: 'keel_disk_available_bytes_min{job="keel", instance="bad"}'
        values: 1073741824x30
      - series: 'keel_disk_available_bytes{job="keel", instance="good"}'
        values: 9663676416x30
      - series: 'keel_disk_available_bytes_min{job="keel", instance="good"}'
        values: 1073741824x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelDiskNearlyFull
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad has only 1.5GiB of free disk space. Delete other files or keys, or enlarge
                the disk. Puts fail before it is full.
  - name: KeelAlarmNoSpace
    interval: 1m
    input_series:
      - series: 'keel_alarm{job="keel", instance="bad", alarm="NOSPACE"}'
        values: 0 1x30
      - series: 'keel_alarm{job="keel", instance="good", alarm="NOSPACE"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelAlarmNoSpace
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
              alarm: NOSPACE
            exp_annotations:
              summary: >-
                bad has raised the alarm NOSPACE, so puts fail. Delete keys, free disk space or
                raise the quota, then run: etcdctl alarm disarm.
  - name: KeelAlarmCorrupt
    interval: 1m
    input_series:
      - series: 'keel_alarm{job="keel", instance="bad", alarm="CORRUPT"}'
        values: 0 1x30
      - series: 'keel_alarm{job="keel", instance="good", alarm="CORRUPT"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelAlarmCorrupt
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
              alarm: CORRUPT
            exp_annotations:
              summary: >-
                bad has raised the alarm CORRUPT, so writes fail. Compare the members (etcdctl
                endpoint hashkv), replace those that differ from the majority, then run: etcdctl
                alarm disarm.
  - name: KeelStandbyBehind
    interval: 1m
    input_series:
      - {series: 'keel_clock_seconds{job="keel", instance="bad"}', values: 1000+60x30}
      - {series: 'keel_standby_complete_time_seconds{job="keel", instance="bad"}', values: 999x30}
      - {series: 'keel_standby{job="keel", instance="bad"}', values: 1x30}
      - {series: 'keel_clock_seconds{job="keel", instance="good"}', values: 1000+60x30}
      - {series: 'keel_standby_complete_time_seconds{job="keel", instance="good"}', values: 999+60x30}
      - {series: 'keel_standby{job="keel", instance="good"}', values: 1x30}
      - {series: 'keel_clock_seconds{job="keel", instance="primary"}', values: 1000+60x30}
      - {series: 'keel_standby_complete_time_seconds{job="keel", instance="primary"}', values: 0x30}
      - {series: 'keel_standby{job="keel", instance="primary"}', values: 0x30}
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelStandbyBehind
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                The standby bad is more than a minute behind its source. Check that keelctl standby
                follow is running, and read its messages.
  - name: KeelFenced
    interval: 1m
    input_series:
      - {series: 'keel_fenced{job="keel", instance="bad"}', values: 1x30}
      - {series: 'keel_fenced{job="keel", instance="good"}', values: 0x30}
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelFenced
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad is fenced by a switchover, so it refuses writes, renewals, linearizable reads
                and watches. Finish keelctl migrate --switch, move the clients and stop this
                cluster. Run keelctl switchover undo only if the target takes no writes.
  - name: KeelLeasesHeld
    interval: 1m
    input_series:
      - {series: 'keel_leases_held{job="keel", instance="bad"}', values: 1x30}
      - {series: 'keel_leases_held{job="keel", instance="good"}', values: 1x10 0x20}
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelLeasesHeld
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                No lease expires on bad, so the locks of clients that have died stay taken. Stop all
                members of the source of the switchover, then run: keelctl switchover confirm.
  - name: KeelArchiveBehind
    interval: 1m
    input_series:
      - series: 'keel_archive_alarm{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_archive_alarm{job="keel", instance="good"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelArchiveBehind
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad cannot archive its writes, so the newest ones cannot be restored from the
                archive. Check the bucket or the directory, and look for event=archive_failed in the
                log. Clients can still write.
  - name: KeelArchiveGap
    interval: 1m
    input_series:
      - series: 'keel_archive_gaps_total{job="keel", instance="bad"}'
        values: 0 0 1x30
      - series: 'keel_archive_gaps_total{job="keel", instance="good"}'
        values: 1x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelArchiveGap
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad has deleted log entries that were not archived, so the moments in that gap
                cannot be restored. The log line with event=archive_gap gives the reason; keelctl
                archive status shows the start and the end of the gap.
      - eval_time: 30m
        alertname: KeelArchiveGap
  - name: KeelDeadLetters
    interval: 1m
    input_series:
      - series: 'keel_queue_dead_letters{job="keel", instance="a", queue="mails"}'
        values: 2x30
      - series: 'keel_queue_dead_letters{job="keel", instance="good", queue="retried"}'
        values: 1x9 0x20
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelDeadLetters
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              queue: mails
            exp_annotations:
              summary: >-
                Tasks of the queue mails in keel have failed too often. keelctl queue dead shows
                their errors.
  - name: KeelReadOnly
    interval: 1m
    input_series:
      - series: 'keel_read_only{job="keel", instance="a"}'
        values: 1x30
      - series: 'keel_read_only{job="good", instance="a"}'
        values: 1x9 0x20
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelReadOnly
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
            exp_annotations:
              summary: >-
                The cluster keel refuses the writes of applications. Once the counters are raised
                after its restore, run keelctl settings reset read-only.
  - name: KeelArchiveLost
    interval: 1m
    input_series:
      - series: 'keel_archive_lost{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_archive_lost{job="keel", instance="good"}'
        values: 1 0x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelArchiveLost
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                Objects of the archive of keel are missing or damaged, so some moments cannot be
                restored. keelctl archive verify names them. Put them back, and find out what has
                harmed them.
  - name: KeelArchiveForked
    interval: 1m
    input_series:
      - series: 'keel_archive_forked{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_archive_forked{job="keel", instance="good"}'
        values: 1 0x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelArchiveForked
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                A copy of the disks of keel has written to its archive, so a restore will refuse to
                choose. Stop the copy, and run keelctl doctor for the next step.
  - name: KeelRestoreFlagOutdated
    interval: 1m
    input_series:
      - series: 'keel_restore_flag_outdated{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_restore_flag_outdated{job="keel", instance="good"}'
        values: 1 0x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelRestoreFlagOutdated
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                The flag --restore-from of bad does not name the newest moment of the archive, so an
                unattended restore is not safe. Run keelctl doctor.
  - name: KeelArchiveAmbiguous
    interval: 1m
    input_series:
      - series: 'keel_archive_ambiguous{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_archive_ambiguous{job="keel", instance="good"}'
        values: 1 0x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelArchiveAmbiguous
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                The address of the archive of keel also has other clusters, so an unattended restore
                will refuse to choose. Run keelctl doctor.
  - name: KeelArchiveUnwritable
    interval: 1m
    input_series:
      - series: 'keel_archive_unwritable{job="keel", instance="bad"}'
        values: 1x30
      - series: 'keel_archive_unwritable{job="keel", instance="good"}'
        values: 1 1 0x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelArchiveUnwritable
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad cannot write the archive, so nothing is archived while it leads. The log line
                with event=archive_failed says what to change.
  - name: KeelBackupStale
    interval: 1m
    input_series:
      - series: 'keel_archive_enabled{job="keel", instance="bad"}'
        values: 1x30
      - series: 'keel_archive_restorable_seconds{job="keel", instance="bad"}'
        values: 60x30
      - series: 'keel_archive_enabled{job="keel-same", instance="good"}'
        values: 1x30
      - series: 'keel_archive_restorable_seconds{job="keel-same", instance="good"}'
        values: 0+60x30
      - series: 'keel_archive_enabled{job="keel-same", instance="follower"}'
        values: 1x30
      - series: 'keel_archive_restorable_seconds{job="keel-same", instance="follower"}'
        values: 0x30
      - series: 'keel_archive_enabled{job="keel-plain", instance="good"}'
        values: 0x30
      - series: 'keel_archive_restorable_seconds{job="keel-plain", instance="good"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelBackupStale
      - eval_time: 20m
        alertname: KeelBackupStale
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
            exp_annotations:
              summary: >-
                No moment of the last ten minutes of keel can be restored from its archive. Run
                keelctl doctor, and check that all members can write it.
  - name: KeelArchiveBaseFails
    interval: 1m
    input_series:
      - series: 'keel_archive_base_failed{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_archive_base_failed{job="keel", instance="good"}'
        values: 0x20 1x10
    alert_rule_test:
      - eval_time: 25m
        alertname: KeelArchiveBaseFails
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad cannot write a full backup, so a restore takes ever longer.
                The log line with event=archive_failed step=base gives the reason.
  - name: KeelArchiveDeletesFail
    interval: 3m
    input_series:
      - series: 'keel_archive_cleaning_postponed{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_archive_cleaning_postponed{job="keel", instance="good"}'
        values: 0x20 1x10
    alert_rule_test:
      - eval_time: 80m
        alertname: KeelArchiveDeletesFail
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad cannot check the archive or delete old objects. The log line with
                event=archive_cleaning_postponed gives the reason.
  - name: KeelRehearsalFailed
    interval: 1m
    input_series:
      - series: 'keel_archive_rehearsal_failed{job="keel", instance="bad"}'
        values: 0 1x30
      - series: 'keel_archive_rehearsal_failed{job="keel", instance="good"}'
        values: 1 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelRehearsalFailed
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                keel could not restore its archive in a rehearsal. Run keelctl snapshot save now,
                then keelctl archive verify. The log line with event=rehearsal_failed gives the
                reason.
  - name: KeelRehearsalOverdue
    interval: 5m
    input_series:
      - series: 'keel_archive_rehearsal_interval_seconds{job="keel", instance="bad"}'
        values: 3600x120
      - series: 'keel_archive_rehearsal_seconds{job="keel", instance="bad"}'
        values: 60x120
      - series: 'keel_archive_rehearsal_interval_seconds{job="keel-same", instance="good"}'
        values: 3600x120
      - series: 'keel_archive_rehearsal_seconds{job="keel-same", instance="good"}'
        values: 0+300x120
      - series: 'keel_archive_rehearsal_interval_seconds{job="keel-same", instance="follower"}'
        values: 3600x120
      - series: 'keel_archive_rehearsal_seconds{job="keel-same", instance="follower"}'
        values: 0x120
      - series: 'keel_archive_rehearsal_interval_seconds{job="keel-off", instance="good"}'
        values: 0x120
      - series: 'keel_archive_rehearsal_seconds{job="keel-off", instance="good"}'
        values: 0x120
    alert_rule_test:
      - eval_time: 7h
        alertname: KeelRehearsalOverdue
      - eval_time: 9h
        alertname: KeelRehearsalOverdue
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
            exp_annotations:
              summary: >-
                No rehearsal of a restore of keel has passed for twice the usual interval. Look for
                event=rehearsal_skipped in the members' logs: a rehearsal needs free disk space and
                memory for a second copy of the data.
  - name: KeelDivergence
    interval: 1m
    input_series:
      - series: 'keel_state_hash_index{job="keel", instance="a"}'
        values: 16384x30
      - series: 'keel_state_hash_index{job="keel", instance="b"}'
        values: 16384x30
      - series: 'keel_state_hash{job="keel", instance="a"}'
        values: 7x30
      - series: 'keel_state_hash{job="keel", instance="b"}'
        values: 8x30
      - series: 'keel_state_hash_index{job="keel-same", instance="a"}'
        values: 16384x30
      - series: 'keel_state_hash_index{job="keel-same", instance="b"}'
        values: 16384x30
      - series: 'keel_state_hash{job="keel-same", instance="a"}'
        values: 7x30
      - series: 'keel_state_hash{job="keel-same", instance="b"}'
        values: 7x30
      - series: 'keel_state_hash_index{job="keel-apart", instance="a"}'
        values: 16384x30
      - series: 'keel_state_hash_index{job="keel-apart", instance="b"}'
        values: 32768x30
      - series: 'keel_state_hash{job="keel-apart", instance="a"}'
        values: 7x30
      - series: 'keel_state_hash{job="keel-apart", instance="b"}'
        values: 8x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelDivergence
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
            exp_annotations:
              summary: >-
                The members of keel have different data at index 16384. Stop all writes, save a
                snapshot of each member, find the one whose keel_state_hash differs, and replace it
                (docs/reference/operations.md, Replacing).
  - name: KeelLogDamaged
    interval: 1m
    input_series:
      - series: 'keel_raft_damaged{job="keel", instance="bad"}'
        values: 1x30
      - series: 'keel_raft_damaged{job="keel", instance="good"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelLogDamaged
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                The log of bad has lost entries that it may have acknowledged. The other members
                repair it automatically. If they do not, see docs/reference/recovery.md, A damaged log.
  - name: KeelHistoryShortened
    interval: 1m
    input_series:
      - series: 'keel_forced_compactions_total{job="keel", instance="bad"}'
        values: 0x20 1x10
      - series: 'keel_forced_compactions_total{job="keel", instance="good"}'
        values: 0 1x30
    alert_rule_test:
      - eval_time: 25m
        alertname: KeelHistoryShortened
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad has deleted history early to free space, so watchers and undo reach less far
                back. Keep less history, raise the quota or enlarge the disk.
  - name: KeelValuesDamaged
    interval: 1m
    input_series:
      - series: 'keel_damaged_value_files{job="keel", instance="bad"}'
        values: 1x30
      - series: 'keel_damaged_value_files{job="keel", instance="good"}'
        values: 1 0x29
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelValuesDamaged
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad has damaged values that no peer has repaired. Check its disk, and see
                docs/reference/recovery.md, Damaged values.
  - name: KeelStoreDamaged
    interval: 1m
    input_series:
      - series: 'keel_store_damaged{job="keel", instance="bad"}'
        values: 1x30
      - series: 'keel_store_damaged{job="keel", instance="good"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelStoreDamaged
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad has a damaged SSTable, and is no complete copy of the data. Check its disk, and
                see docs/reference/recovery.md, A damaged store.
  - name: KeelScrubberFoundDamage
    interval: 1m
    input_series:
      - series: 'keel_scrub_findings_total{job="keel", instance="bad"}'
        values: 0 0 1x28
      - series: 'keel_scrub_findings_total{job="keel", instance="good"}'
        values: 3x30
    alert_rule_test:
      - eval_time: 5m
        alertname: KeelScrubberFoundDamage
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                The disk of bad has returned damaged data in the last hour. Check the disk, even if
                the member has repaired the data.
  - name: KeelFailedProposals
    interval: 1m
    input_series:
      - series: 'etcd_server_proposals_failed_total{job="keel", instance="bad"}'
        values: 0+1x40
      - series: 'etcd_server_proposals_failed_total{job="keel", instance="good"}'
        values: 0x40
    alert_rule_test:
      - eval_time: 30m
        alertname: KeelFailedProposals
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                15 writes of clients of bad have failed or have an unknown outcome in the last 15
                minutes. Check for leader changes and overload (keel_proposals_pending_bytes).
  - name: KeelManyFileDescriptors
    interval: 1m
    input_series:
      - series: 'process_open_fds{job="keel", instance="bad"}'
        values: 900x30
      - series: 'process_open_fds{job="keel", instance="good"}'
        values: 100x30
      - series: 'process_max_fds{job="keel", instance="bad"}'
        values: 1000x30
      - series: 'process_max_fds{job="keel", instance="good"}'
        values: 1000x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelManyFileDescriptors
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad uses 90% of its allowed files and sockets. Raise LimitNOFILE of its service, or
                find the client that opens so many connections (keel_client_connections).
  - name: KeelMemoryShort
    interval: 1m
    input_series:
      - series: 'process_resident_memory_bytes{job="keel", instance="bad"}'
        values: 900x30
      - series: 'process_resident_memory_bytes{job="keel", instance="good"}'
        values: 100x30
      - series: 'keel_memory_limit_bytes{job="keel", instance="bad"}'
        values: 1000x30
      - series: 'keel_memory_limit_bytes{job="keel", instance="good"}'
        values: 1000x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelMemoryShort
        exp_alerts:
          - exp_labels:
              severity: warning
              job: keel
              instance: bad
            exp_annotations:
              summary: >-
                bad uses 90% of its memory limit. Give it more memory, or find out what uses it
                (keel_memory_bytes).
  - name: KeelCannotRestart
    interval: 1m
    input_series:
      - series: 'keel_start_check_failed{job="keel", instance="bad", reason="cannot read peer.key"}'
        values: 1x30
      - series: 'keel_start_check_failed{job="keel", instance="good"}'
        values: 0x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelCannotRestart
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
              reason: cannot read peer.key
            exp_annotations:
              summary: >-
                bad could not start again: cannot read peer.key. Correct this before you restart any
                member; keeld --check with its flags shows the details.
  - name: KeelCertificateExpires
    interval: 1m
    input_series:
      - series: 'keel_tls_certificate_expiry_timestamp_seconds{job="keel", instance="bad", port="peer"}'
        values: 87000x30
      - series: 'keel_tls_certificate_expiry_timestamp_seconds{job="keel", instance="good", port="peer"}'
        values: 8640000x30
    alert_rule_test:
      - eval_time: 10m
        alertname: KeelCertificateExpires
        exp_alerts:
          - exp_labels:
              severity: critical
              job: keel
              instance: bad
              port: peer
            exp_annotations:
              summary: >-
                The certificate of the peer port of bad expires in 1d 0h 0m 0s. After that, nobody
                can connect. Write a new certificate and key over the old files; keeld reads them
                without a restart.

  - name: KeelOverloaded
    interval: 1m
    input_series:
      - series: 'keel_admission_refused_total{job="keel", instance="bad", lane="writes"}'
        values: 0+5x30
      - series: 'keel_admission_refused_total{job="keel", instance="good", lane="writes"}'
        values: 5x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelOverloaded
        exp_alerts:
          - exp_labels: {severity: warning, job: keel, instance: bad, lane: writes}
            exp_annotations:
              summary: >-
                bad refuses requests in the lane writes. Find the client
                that sends too much and give it --rate-limits, or use faster machines.

  - name: KeelAuditLinesLost
    interval: 1m
    input_series:
      - series: 'keel_audit_lines_lost_total{job="keel", instance="bad"}'
        values: 0+5x30
      - series: 'keel_audit_lines_lost_total{job="keel", instance="good"}'
        values: 5x30
    alert_rule_test:
      - eval_time: 20m
        alertname: KeelAuditLinesLost
        exp_alerts:
          - exp_labels: {severity: warning, job: keel, instance: bad}
            exp_annotations:
              summary: >-
                bad cannot write its whole audit log. Check the disk of
                --audit-log-path, or record less with --audit-log-rules.
