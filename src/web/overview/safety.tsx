/** What protects the data: the failures that the cluster survives, the last backup, and the copies elsewhere. */

import { showRescue } from '../../cli/rescue/text.ts'
import type { VNode } from 'preact'
import { archiveFacts, showArchiveTitle } from '../../cli/archive/facts.ts'
import { showFailureTolerance } from '../../cli/can-lose.ts'
import { showTime } from '../../cli/format.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { Panel, StatusIcon, showAgo } from '../labels.tsx'
import { LagTable, PairedBuckets } from '../replication/lags.tsx'
import { linkTo } from '../route.ts'

interface StatusProps {
  readonly status: ClusterStatus
}

export function CanLose({ status }: StatusProps): VNode {
  const [[, whole] = [], ...parts] = showFailureTolerance(status)
  const { disks = 0, machines = 0 } = status.tolerance ?? {}
  return (
    <Panel title="Can lose now" note="without loss of data or service">
      <p class="headline">
        <StatusIcon tone={machines > 0 ? 'good' : disks > 0 ? 'none' : 'warn'} /> {whole}
      </p>
      <dl class="pairs">
        {parts.map(([name = '', text]) => (
          <div key={name}>
            <dt>{name.trim() === 'data' ? 'Data' : 'Metadata'}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      {parts.length > 0 && <p class="note">The weaker of the two counts. Disks, machines and zones do not add up.</p>}
    </Panel>
  )
}

function showClaim({ state, keptUntilMs, givenUpMs, automatic }: NonNullable<ClusterStatus['backup']>): string {
  if (givenUpMs !== null) return `given up at ${showTime(givenUpMs)} UTC for lack of space`
  const until = `until ${showTime(keptUntilMs)} UTC`
  if (state !== 'kept') return `was kept ${until}`
  return `kept ${automatic === true ? `at least ${until}` : `${until} or the next manual backup`}, while space allows`
}

export function Backup({ status }: StatusProps): VNode {
  const { lastBackup: last, backup: claim } = status
  const holders = last?.machines.flatMap(({ machine, stale }) => (stale ? [] : [machine])).sort() ?? []
  const facts = [
    ['Taken', last && `${showTime(last.createdMs)} UTC`],
    ['Recent on', holders.join(', ')],
    ['Its data', claim && showClaim(claim)],
    ['Rescue', showRescue(status)],
  ].filter(([, text]) => text)
  return (
    <Panel title="Last verified backup" note="of the metadata only, without object data">
      <p class="headline">
        <StatusIcon tone={last === null || last.stale ? 'warn' : 'good'} />{' '}
        {last === null ? 'None' : showAgo(0, last.ageMs)} {last?.stale === true && <small>stale</small>}
      </p>
      {last === null && (
        <p class="note">
          Take one with <code>holdfast backup FILE</code>.
        </p>
      )}
      <dl class="pairs">
        {facts.map(([name, text]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
    </Panel>
  )
}

function archiveTone(archive: NonNullable<ClusterStatus['archives']>[number]): 'good' | 'none' | 'warn' {
  const { state, late, partial, failures, rehearsal, rehearsalOverdue } = archive
  if (failures.length > 0 || archive.lost !== null) return 'warn'
  if (archive.readOnly) return 'none'
  if (state !== 'active' || late || partial !== null || rehearsalOverdue) return 'warn'
  return rehearsal === null ? 'none' : rehearsal.outcome === 'passed' ? 'good' : 'warn'
}

export function Archives({ status: { archives = [] } }: StatusProps): VNode {
  return (
    <Panel title="Archive" note="of the whole cluster, in another store" wide>
      {archives.every(({ readOnly }) => readOnly) && (
        <p>
          This cluster has no archive of its own. Add one with <code>holdfast archive add</code>.
        </p>
      )}
      {archives.map((archive) => (
        <div key={archive.name}>
          <p>
            <StatusIcon tone={archiveTone(archive)} /> {showArchiveTitle(archive)}
          </p>
          <dl class="pairs">
            {archiveFacts(archive).map(([name, text]) => (
              <div key={name}>
                <dt>{name.charAt(0).toUpperCase() + name.slice(1)}</dt>
                <dd>{text}</dd>
              </div>
            ))}
          </dl>
        </div>
      ))}
    </Panel>
  )
}

export function Copies({ status: { replication, pairedBuckets } }: StatusProps): VNode {
  const hasCopy = pairedBuckets.length > 0 || replication.some(({ kind }) => kind === 'replication')
  return (
    <Panel title="Copies and their lag" note={<a href={linkTo('replication')}>replication rules</a>} wide>
      {!hasCopy && <p>No bucket is copied to another site.</p>}
      <LagTable label="Rules, migrations and webhooks" lags={replication} />
      <PairedBuckets buckets={pairedBuckets} />
    </Panel>
  )
}
