/** The finding about a stripe that has failed its proof (erasure rule 20). */

export const wrongParity = {
  task: 'prove parity',
  /** Bad memory may spoil one stripe in a million, so later successes do not end the finding. */
  failsForMs: 86_400_000,
  describe: (writer: string, nodes: readonly string[]): string =>
    `the parity of a new stripe was wrong, so the put stored replicas: test the memory of ${writer}, and then of those with the nodes ${[...new Set(nodes)].join(',')}`,
} as const
