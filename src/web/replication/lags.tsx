/** The lag of replication rules, migrations, webhooks and paired buckets, and the changes that are parked. */

import type { VNode } from 'preact'
import { showBytes, showName } from '../../cli/format.ts'
import { showLag, showPairedLag, showRole, showTarget } from '../../cli/replication/lag-tables.ts'
import type { ParkedPage } from '../../console/protocol.ts'
import type { JobLag, PairedBucket } from '../../sdk/api/replication/job-types.ts'
import { useQuery, withQuery } from '../api.ts'
import { ErrorNote, Pending, StatusIcon, showCount, Table, type Tone } from '../labels.tsx'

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

function problemOf({ state, error }: JobLag): string {
  return error || (state === 'waiting' ? 'no machine runs it yet' : '')
}

interface LagProps {
  readonly label: string
  readonly lags: readonly JobLag[]
  readonly actions?: ((lag: JobLag) => VNode) | undefined
}

export function LagTable({ label, lags, actions }: LagProps): VNode | null {
  if (lags.length === 0) return null
  const rows = lags.map((lag) => ({
    key: `${lag.kind}/${lag.name}`,
    cells: [
      <strong key="name" class="job">
        {titleOf(lag)}
      </strong>,
      <span key="state" class="state">
        <StatusIcon tone={lag.state === 'following' && lag.parked > 0 ? 'warn' : tones[lag.state]} /> {lag.state}
      </span>,
      showTarget(lag),
      showLag(lag.lagSeconds),
      showCount(lag.lagObjects),
      showBytes(lag.lagBytes),
      showCount(lag.parked),
      ...(actions === undefined ? [] : [actions(lag)]),
    ],
  }))
  const head = ['Name', 'State', 'Other side', 'Behind by#', 'Objects#', 'Bytes#', 'Not copied#']
  return (
    <>
      <Table label={label} head={actions === undefined ? head : [...head, 'Actions!']} rows={rows} />
      {lags.map(
        (lag) => problemOf(lag) !== '' && <ErrorNote key={titleOf(lag)} error={`${titleOf(lag)}: ${problemOf(lag)}`} />,
      )}
    </>
  )
}

export function PairedBuckets({ buckets }: { readonly buckets: readonly PairedBucket[] }): VNode | null {
  if (buckets.length === 0) return null
  const rows = buckets.map((one) => ({
    key: one.bucket,
    cells: [one.bucket, showRole(one), one.peer, showPairedLag(one)],
  }))
  return <Table label="Paired buckets" head={['Paired bucket', 'Role', 'Other side', 'Behind by#']} rows={rows} />
}

export function Parked(job: { readonly kind: string; readonly bucket: string }): VNode {
  const { value, error } = useQuery<ParkedPage>(withQuery('/api/parked', job))
  return (
    <>
      <p>These could not be copied. They are tried again, so it is enough to remove the cause.</p>
      <Pending value={value} error={error} />
      <ul class="items">
        {value?.parked.map(({ key, versionId, reason }) => (
          <li key={`${key} ${versionId}`}>
            <span>
              <strong>{showName(key)}</strong> {versionId !== 'null' && <code>{versionId}</code>}
              <br />
              <span class="note">{reason}</span>
            </span>
          </li>
        ))}
      </ul>
      {value?.more === true && <p class="note">These are the first {value.parked.length}.</p>}
    </>
  )
}
