/** What protects the data: its backup outside the cluster, the failures that the cluster survives, and replication. */

import type { VNode } from 'preact'
import { showFailureTolerance } from '../../cli/can-lose.ts'
import { showTime } from '../../cli/format.ts'
import { showRescue } from '../../cli/rescue/text.ts'
import type { Protection } from '../../cli/summary/protection.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { Details, Pairs, Panel, StatusIcon, showAgo } from '../labels.tsx'
import { LagTable, PairedBuckets } from '../replication/lags.tsx'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { protectionTone, siteProtection, withQuotedCommands } from './summary.tsx'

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
      {parts.length > 0 && (
        <Details summary="How this is counted">
          <Pairs pairs={parts.map(([name = '', text]) => [name.trim(), text])} />
          <p class="note">The weaker of the two counts. Disks, machines and zones do not add up.</p>
        </Details>
      )}
    </Panel>
  )
}

function showClaim({ state, keptUntilMs, givenUpMs, automatic }: NonNullable<ClusterStatus['backup']>): string {
  if (givenUpMs !== null) return `given up at ${showTime(givenUpMs)} UTC for lack of space`
  const until = `until ${showTime(keptUntilMs)} UTC`
  if (state !== 'kept') return `was kept ${until}`
  return `kept ${automatic === true ? `at least ${until}` : `${until} or the next manual backup`}, while space allows`
}

/** It has no mark of its own, because it holds no file's content. */
function MetadataBackup({ status }: StatusProps): VNode {
  const { lastBackup: last, backup: claim } = status
  const holders = last?.machines.flatMap(({ machine, stale }) => (stale ? [] : [machine])).sort() ?? []
  const age = last === null ? 'not saved' : `saved ${showAgo(0, last.ageMs)}${last.stale ? ', which is too old' : ''}`
  return (
    <Details summary={`Names and settings only: ${age}`}>
      <p class="note">
        This backup of the metadata holds no file’s content. It helps only while the data disks survive.
        {last === null && withQuotedCommands(' Take one with "holdfast backup FILE".')}
      </p>
      <Pairs
        pairs={[
          ['Taken', last && `${showTime(last.createdMs)} UTC`],
          ['Recent on', holders.join(', ')],
          ['Its data', claim && showClaim(claim)],
          ['Rescue', showRescue(status)],
        ]}
      />
    </Details>
  )
}

const headlines: Readonly<Record<Protection['state'], string>> = {
  yes: 'Backed up',
  partly: 'Partly backed up',
  unknown: 'Not known to be safe',
  no: 'No backup',
}

export function Backup({ status, nowMs }: StatusProps & { readonly nowMs: number }): VNode {
  const { canManageArchives } = useRights()
  const { state, text } = siteProtection(status, nowMs)
  const hasArchive = status.archives?.some(({ readOnly }) => !readOnly) === true
  const leadsToForm = canManageArchives && !hasArchive
  return (
    <Panel title="Backup" note="a copy of your files outside the cluster">
      <p class="headline">
        <StatusIcon tone={protectionTone(state)} /> {headlines[state]}
      </p>
      {state === 'no' && !hasArchive ? (
        <p>Your files exist only on the cluster’s own disks. If those are lost, so are the files.</p>
      ) : (
        <p>{withQuotedCommands(`${text.charAt(0).toUpperCase()}${text.slice(1)}.`)}</p>
      )}
      <p>
        <a class="button" href={leadsToForm ? linkTo('archive', 'add') : linkTo('archive')}>
          {leadsToForm ? 'Add an archive' : 'Show the archive'}
        </a>
      </p>
      <MetadataBackup status={status} />
    </Panel>
  )
}

export function Copies({ status: { replication, pairedBuckets } }: StatusProps): VNode | null {
  if (replication.length + pairedBuckets.length === 0) return null
  return (
    <Panel title="Copies and their lag" note={<a href={linkTo('replication')}>replication rules</a>} wide>
      <LagTable label="Rules, migrations and webhooks" lags={replication} />
      <PairedBuckets buckets={pairedBuckets} />
    </Panel>
  )
}
