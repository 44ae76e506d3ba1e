/** The jobs that get files back. They run in the cluster, so they outlive the session that started them. */

import type { VNode } from 'preact'
import { showBytes, showName } from '../../cli/format.ts'
import type { ArchiveRestore } from '../../console/protocol.ts'
import { ErrorNote, Panel, StatusIcon } from '../labels.tsx'
import { Action } from '../manage/forms.tsx'
import { operate, usePolled } from '../operations/tasks.tsx'

const busyMs = 2000
const idleMs = 10_000

function showState({ hasEnded, readBytes, bytes }: ArchiveRestore): string {
  if (hasEnded) return 'ended'
  return bytes === null ? 'starting' : `${showBytes(readBytes)} of ${showBytes(bytes)}`
}

function Restore({ restore }: { readonly restore: ArchiveRestore }): VNode {
  const { into, source, hasEnded, error } = restore
  return (
    <li>
      <div class="task">
        <p>
          <StatusIcon tone={hasEnded ? 'none' : 'busy'} /> {showName(source)} into <strong>{showName(into)}</strong>:{' '}
          {showState(restore)}
        </p>
        {hasEnded ? (
          <Action
            label="Show result"
            title={`Show the result for ${into}`}
            run={() => operate('/api/archives/result', { into })}
          >
            <p>The result says whether every file has arrived. It is shown once.</p>
          </Action>
        ) : (
          <Action
            label="Cancel"
            title={`Cancel the restore into ${into}`}
            submit="Cancel the restore"
            danger
            run={() => operate('/api/archives/cancel', { into })}
          >
            <p>What has arrived stays in the new bucket.</p>
          </Action>
        )}
      </div>
      {error !== '' && <ErrorNote error={error} />}
    </li>
  )
}

export function Restores(): VNode | null {
  const { value = [] } = usePolled<readonly ArchiveRestore[]>('/api/archives/restores', (all) =>
    all.length > 0 ? busyMs : idleMs,
  )
  if (value.length === 0) return null
  return (
    <Panel title="Restores" note="a new bucket is read-only until its files have arrived" wide>
      <ul class="tasks">
        {value.map((restore) => (
          <Restore key={restore.into} restore={restore} />
        ))}
      </ul>
    </Panel>
  )
}
