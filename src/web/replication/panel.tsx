/** The replication rules, webhooks and paired buckets on the overview. */

import type { VNode } from 'preact'
import { showLag, showPairedLag, showRole, showTarget } from '../../cli/replication/lag-tables.ts'
import { showBytes } from '../../cli/format.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import type { JobLag } from '../../sdk/api/replication/job-types.ts'
import { ErrorNote, Panel, StatusIcon, showCount, Table, type Tone } from '../labels.tsx'

const tones: Readonly<Record<JobLag['state'], Tone>> = {
  following: 'good',
  copying: 'busy',
  switching: 'busy',
  paused: 'none',
  waiting: 'warn',
  held: 'bad',
  broken: 'bad',
}

function titleOf({ kind, name }: JobLag): string {
  return kind === 'replication' ? name : `${kind} ${name}`
}

export function Replication({ status }: { readonly status: ClusterStatus }): VNode | null {
  const { replication, pairedBuckets } = status
  if (replication.length + pairedBuckets.length === 0) return null
  const jobs = replication.map((lag) => ({
    key: `${lag.kind}/${lag.name}`,
    cells: [
      titleOf(lag),
      <span key="state" class="state">
        <StatusIcon tone={lag.state === 'following' && lag.parked > 0 ? 'warn' : tones[lag.state]} /> {lag.state}
      </span>,
      showTarget(lag),
      showLag(lag.lagSeconds),
      showCount(lag.lagObjects),
      showBytes(lag.lagBytes),
      showCount(lag.parked),
    ],
  }))
  const paired = pairedBuckets.map((one) => ({
    key: one.bucket,
    cells: [one.bucket, showRole(one), one.peer, showPairedLag(one)],
  }))
  const head = ['Rule or webhook', 'State', 'Peer', 'Lag#', 'Objects#', 'Bytes#', 'Parked#']
  return (
    <Panel title="Replication" wide>
      {jobs.length > 0 && <Table label="Replication rules and webhooks" head={head} rows={jobs} />}
      {replication.map(
        (lag) => lag.error !== '' && <ErrorNote key={titleOf(lag)} error={`${titleOf(lag)}: ${lag.error}`} />,
      )}
      {paired.length > 0 && (
        <Table label="Paired buckets" head={['Paired bucket', 'Role', 'Peer', 'Lag#']} rows={paired} />
      )}
    </Panel>
  )
}
