# Prometheus alert rules. Add this file to rule_files, and scrape /_troupe/metrics of every node.
groups:
  - name: troupe
    rules:
      # Every node reports the stored work of the whole cluster, hence max and not sum.
      - alert: TroupeStoredWorkFailing
        expr: max by (job, system) (troupe_app_stored_work_failing) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: Reminders, sends or tasks have been failing for 15 minutes.
          description: List them with troupe work --failing. Fix the cause, or drop them.
      # Slow work and a backlog are old too, but some node is running them.
      - alert: TroupeStoredWorkStalled
        expr: |
          max by (job, system) (troupe_app_stored_work_age_seconds) > 3600
          unless max by (job, system) (troupe_app_stored_work_failing) > 0
          unless max by (job, system) (max_over_time(troupe_app_work_running[10m])) > 0
          unless max by (job, system) (max_over_time(troupe_app_tasks_waiting[10m])) > 0
          unless max by (job, system) (increase(troupe_app_reminders_total[10m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Stored work has been due for an hour, and no node is running any.
          description: List it with troupe work, and look at its entity with troupe inspect.
      # The gauges above keep their last values meanwhile.
      - alert: TroupeStoreUnavailable
        expr: min by (job, system) (troupe_persistence_healthy) == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A node cannot use the store.
          description: Search its log for "store unavailable".
