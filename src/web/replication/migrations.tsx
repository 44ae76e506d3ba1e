/** The Migrations view: moving buckets in from MinIO or another S3 store. */

import type { VNode } from 'preact'
import { plural, showBytes, showName, showTime } from '../../cli/format.ts'
import type { MigrationView, TaskView } from '../../console/protocol.ts'
import { ErrorNote, Panel, Pending, StatusIcon, type Tone } from '../labels.tsx'
import { Action, Field, type Step, type Values } from '../manage/forms.tsx'
import { Check, MoreOptions, RemoteCa, RemoteKey } from '../operations/fields.tsx'
import { operate, removeTask, startTask, TaskOutput, Tasks, usePolled, useTasks } from '../operations/tasks.tsx'
import { useRights } from '../session.ts'
import { Parked } from './lags.tsx'

const refreshMs = 2000

const states: Readonly<Record<MigrationView['state'], readonly [Tone, string]>> = {
  copying: ['busy', 'copying'],
  proving: ['busy', 'comparing both sides'],
  idle: ['good', 'waits for its next pass'],
  waiting: ['warn', 'waits for a replicator'],
  broken: ['bad', 'cannot copy'],
  finishing: ['warn', 'being finished; if that was interrupted, finish it again'],
}

/** The plan of a large bucket arrives while the dialog is open. */
function Plan({ first }: { readonly first: TaskView }): VNode {
  return <TaskOutput task={useTasks().find(({ id }) => id === first.id) ?? first} />
}

async function plan(values: Values): Promise<Step> {
  const task = await startTask('/api/migration/plan', values)
  return {
    children: (
      <>
        <Plan first={task} />
        <p>The bucket here is read-only until you finish the migration. The source is only read.</p>
      </>
    ),
    submit: 'Start',
    run: async () => {
      await removeTask(task.id)
      await operate('/api/migration/start', values)
    },
  }
}

function MigrationActions({ bucket, parked }: Pick<MigrationView, 'bucket' | 'parked'>): VNode {
  const run = (action: string) => (values: Values) => operate(`/api/migration/${action}`, { ...values, bucket })
  return (
    <div class="pages">
      {parked > 0 && (
        <Action label="Not copied" title={`Versions of ${bucket} that were not copied`}>
          <Parked kind="migration" bucket={bucket} />
        </Action>
      )}
      <Action label="Verify" title={`Verify the migration of ${bucket}`} run={run('verify')}>
        <p>Every version is compared with the source. Nothing is changed.</p>
        <Check name="deep" flag="--deep" label="Also read and compare the bytes of both sides" />
      </Action>
      <Action label="Finish" title={`Finish the migration of ${bucket}`} run={run('finish')}>
        <p>
          Stop the source’s writers first. A last pass proves both sides equal. The bucket then gets the source’s locks
          and settings, becomes writable, and no longer follows the source.
        </p>
        <p>
          This finishes one bucket. Before you switch the source off, run{' '}
          <code>holdfast migrate plan --all --from URL</code> to find its buckets that have no migration.
        </p>
        <Check name="skipParked" flag="--skip-parked" label="Finish without the versions that could not be copied" />
        <Check name="ignoreCount" flag="--ignore-count" label="Finish although the source counts more than it lists" />
      </Action>
      <Action
        label="Cancel"
        title={`Cancel the migration of ${bucket}`}
        submit="Cancel the migration"
        danger
        run={run('cancel')}
      >
        <p>The bucket becomes writable and keeps what has arrived. Only an empty bucket can be migrated again.</p>
      </Action>
    </div>
  )
}

function Migration({
  migration,
  canManage,
}: {
  readonly migration: MigrationView
  readonly canManage: boolean
}): VNode {
  const { bucket, source, state, error, progress, share, copied, lastPass, parked } = migration
  const [tone, word] = states[state]
  const facts = [
    ['This pass', progress],
    ['Copied', `${plural(copied.versions, 'version')}, ${showBytes(copied.bytes)}`],
    ['Last pass', lastPass && `${showTime(lastPass.endedMs)} UTC, ${lastPass.text}`],
    ['Not copied', parked > 0 && plural(parked, 'version')],
  ].filter(([, text]) => text)
  return (
    <Panel title={bucket} note={`from ${showName(source)}`} wide>
      <p>
        <StatusIcon tone={tone === 'good' && parked > 0 ? 'warn' : tone} /> {word}
      </p>
      {share !== null && <progress class="pass" value={share} aria-label={`This pass of ${bucket}`} />}
      <dl class="pairs">
        {facts.map(([name, text]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{text}</dd>
          </div>
        ))}
      </dl>
      {error !== '' && <ErrorNote error={error} />}
      {canManage && <MigrationActions bucket={bucket} parked={parked} />}
    </Panel>
  )
}

export function Migrations(): VNode {
  const { may, canChange } = useRights()
  const canManage = canChange && may('ManageJobs')
  const { value, error } = usePolled<readonly MigrationView[]>('/api/migrations', () => refreshMs)
  return (
    <>
      <h1 tabIndex={-1}>Migrations</h1>
      {canManage && (
        <div class="toolbar">
          <Action label="Start a migration" submit="Show the plan" run={plan}>
            <p>Repeat this for a running migration to give it a new key, or to start a pass now.</p>
            <Field label="Source" name="url" hint="https://HOST:PORT/BUCKET" required />
            <RemoteKey required />
            <Field label="Bucket here" name="bucket" hint="New or empty. Empty: the name of the source’s bucket." />
            <MoreOptions>
              <Check name="all" flag="--all" label="Every bucket of the source, each under its own name" />
              <Check name="quick" flag="--quick" label="Plan from the listing, which shows no encryption or metadata" />
              <Field label="Region" name="region" hint="Empty: the one that the store names." />
              <RemoteCa hint="Empty: the system’s CAs." />
              <Field label="Versions at once" name="concurrency" hint="Empty: the default." />
              <Field label="Pause between passes" name="interval" hint="Empty: 1m." />
            </MoreOptions>
          </Action>
        </div>
      )}
      <Pending value={value} error={error} />
      <div class="panels">
        {canManage && <Tasks view="migrations" />}
        {value?.length === 0 && (
          <Panel title="No migration is running" wide>
            <p>
              A migration copies a bucket from MinIO or another S3 store with all its versions, and keeps catching up.
            </p>
          </Panel>
        )}
        {value?.map((migration) => (
          <Migration key={migration.bucket} migration={migration} canManage={canManage} />
        ))}
      </div>
    </>
  )
}
