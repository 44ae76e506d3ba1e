/** The rows of the health code table about live drills. */

export const drillCodes = {
  DRILL_RUNNING: {
    meaning:
      'A live drill is running, so some nodes may be down on purpose. This is a notice: it does not change the verdict.',
    check: '`holdfast drill status` shows the drill. The audit log has its user, under `DirectDrill`.',
    act: 'Wait, and stop no machine meanwhile. To end the drill now, run `holdfast drill stop`.',
    verify: 'The notice clears, and `holdfast status` is healthy.',
    undo: 'Nothing to undo.',
    page: 'drills.md#live-clusters',
  },
  DRILL_OVERDUE: {
    meaning:
      'No live drill has run to its end for 90 days, so failover is untested. Only a cluster with three `holdfast server` members reports this. This is a notice: it does not change the verdict.',
    check: '`holdfast drill status` shows the last drill.',
    act: 'At a quiet time, run `holdfast drill kill-meta-leader --live --yes`, or start a drill in the console. Clients pause during the election.',
    verify: 'The notice clears.',
    undo: 'Nothing to undo: the drill restarts what it has stopped.',
    page: 'drills.md#live-clusters',
  },
} as const
