/** The Archive view: the copies of the whole cluster in another place, with their state and their points. */

import type { VNode } from 'preact'
import { archiveFacts, showArchiveTitle } from '../../cli/archive/facts.ts'
import type { LiveState } from '../../console/protocol.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { ErrorNote, Pairs, Panel, Pending, StatusIcon, showShare } from '../labels.tsx'
import { Action } from '../manage/forms.tsx'
import { operate, Tasks } from '../operations/tasks.tsx'
import { ProtectionLine, siteProtection } from '../overview/summary.tsx'
import { linkTo } from '../route.ts'
import { useRights } from '../session.ts'
import { AddArchive, MasterKeyStep } from './add.tsx'
import { Points } from './points.tsx'
import { Restores } from './restores.tsx'

type Archive = NonNullable<ClusterStatus['archives']>[number]

/** Pruning removes points without a change in the status. */
const refreshMs = 60_000

const taskNames: Readonly<Record<string, string>> = {
  point: 'Making a point',
  rehearsal: 'The test of a restore',
  prune: 'Removing old points',
  list: 'Listing the points',
  scrub: 'Reading the archive back',
  refill: 'Repairing data from the archive',
}

function Actions({ archive: { name, state, readOnly, point } }: { readonly archive: Archive }): VNode {
  const run = (action: string) => () => operate(`/api/archives/${action}`, { archive: name })
  const isPaused = state === 'paused'
  return (
    <div class="toolbar together">
      {!readOnly && !isPaused && (
        <Action label="Make a point now" title={`Make a point in ${name}`} run={run('run')}>
          <p>Only what has changed since the last point is sent.</p>
        </Action>
      )}
      {point !== null && !isPaused && (
        <Action label="Test a restore" title={`Test a restore from ${name}`} run={run('rehearse')}>
          <p>Holdfast rehearses a restore from the archive alone, and reads a sample of the files. No file changes.</p>
        </Action>
      )}
      <Action
        label={isPaused ? 'Resume' : 'Pause'}
        title={`${isPaused ? 'Resume' : 'Pause'} archive ${name}`}
        run={run(isPaused ? 'resume' : 'pause')}
      >
        <p>
          {isPaused ? 'Points are made again.' : 'No point is made until you resume, so new files have no copy here.'}
        </p>
      </Action>
      <Action label="Remove" title={`Remove archive ${name}`} danger run={run('remove')}>
        <p>The cluster stops using this archive. Its points stay where they are.</p>
      </Action>
    </div>
  )
}

interface ArchiveProps {
  readonly archive: Archive
  readonly status: ClusterStatus
  readonly nowMs: number
}

function ArchivePanel({ archive, status, nowMs }: ArchiveProps): VNode {
  const { name, readOnly, point, partial, damagedPoints, running, failures } = archive
  const { canManageArchives } = useRights()
  const alone = { ...status, archives: [archive], replication: [], pairedBuckets: [] }
  return (
    <Panel title={`Archive ${showArchiveTitle(archive)}`} wide>
      {!readOnly && (
        <p>
          <ProtectionLine protection={siteProtection(alone, nowMs)} />
        </p>
      )}
      {running.map(({ work, done, total }) => (
        <p key={work}>
          <StatusIcon tone="busy" /> {taskNames[work.replace(/^archive /, '')] ?? work}
          {total ? `, ${showShare(done / total)}` : ''}
        </p>
      ))}
      {failures.map(({ task, message }) => (
        <ErrorNote key={task} error={`${taskNames[task] ?? 'The archive'} has failed: ${message}`} />
      ))}
      <Pairs pairs={archiveFacts(archive)} />
      {canManageArchives && <Actions archive={archive} />}
      {canManageArchives && (
        <Points
          archive={name}
          version={[point?.id, partial?.id, damagedPoints, Math.floor(nowMs / refreshMs)].join()}
        />
      )}
    </Panel>
  )
}

interface ViewProps {
  readonly state: LiveState | undefined
  /** The form has an address, so that the overview can link to it. */
  readonly isAdding: boolean
}

export function Archives({ state, isAdding }: ViewProps): VNode {
  const { canManageArchives } = useRights()
  const status = state?.status ?? undefined
  const archives = status?.archives ?? []
  return (
    <>
      <h1 tabIndex={-1}>Archive</h1>
      <p class="lead">
        An archive is your backup: an encrypted copy of the whole cluster in a directory or in another S3 store. Each of
        its points holds all files as they were at one time.
      </p>
      <Pending value={status} error={state?.reason || undefined} />
      {status !== undefined && canManageArchives && (
        <>
          <MasterKeyStep status={status} />
          <div class="toolbar">
            <a class="button" href={linkTo('archive', 'add')}>
              Add an archive
            </a>
          </div>
          {isAdding && <AddArchive status={status} onClose={() => location.replace(linkTo('archive'))} />}
        </>
      )}
      {status !== undefined && (
        <div class="panels">
          {canManageArchives && <Tasks view="archive" />}
          {canManageArchives && <Restores />}
          {archives.length === 0 && (
            <Panel title="No archive" wide>
              <p>This cluster has no archive.{!canManageArchives && ' An administrator can add one.'}</p>
            </Panel>
          )}
          {archives.map((archive) => (
            <ArchivePanel key={archive.name} archive={archive} status={status} nowMs={state?.nowMs ?? 0} />
          ))}
        </div>
      )}
    </>
  )
}
