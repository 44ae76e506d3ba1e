/** What lifecycle rules would delete now, in words. */

import type { VNode } from 'preact'
import { showBytes, showName, showTime } from '../../cli/format.ts'
import type { BucketDetails, ExpiryGroup, ExpiryPreview } from '../../sdk/api/bucket-types.ts'
import { showCount } from '../labels.tsx'
import { counted } from '../objects/bulk.tsx'

const removed = 'deleted permanently unless undo is on'

function fateOfCurrent({ config, hidden = [] }: BucketDetails): string {
  if (hidden.includes('versioning')) return 'deleted permanently, unless the bucket has versioning or undo'
  if (config.versioning === 'Enabled') return 'hidden by a delete marker, and kept as older versions'
  return config.versioning === undefined
    ? removed
    : 'deleted, and permanently if they have no version id and undo is off'
}

function describeGroup({ kind, count, bytes }: ExpiryGroup, details: BucketDetails): string {
  if (kind === 'marker') return `${counted(count, 'delete marker')}: removed`
  if (kind === 'upload') return `${counted(count, 'unfinished upload')}: aborted`
  const [noun, fate] = kind === 'current' ? ['object', fateOfCurrent(details)] : ['older version', removed]
  return `${counted(count, noun)} (${showBytes(bytes)}): ${fate}`
}

export function Expiry({
  expiry,
  details,
}: {
  readonly expiry: ExpiryPreview
  readonly details: BucketDetails
}): VNode {
  const { atMs, groups, locked, waiting, isPartial, deletesHeld } = expiry
  const notes = [
    locked > 0 && `Due, but kept by object lock: ${counted(locked, 'version')}.`,
    waiting > 0 && `${showCount(waiting)} of them stay until replication has caught up.`,
    deletesHeld && 'Deletes are held: nothing expires until they resume.',
    `All rules together, at the cluster’s time ${showTime(atMs)} UTC. More expires as it ages.`,
  ].filter((note) => note !== false)
  return (
    <>
      <h3>What the rules would delete now</h3>
      {isPartial && <p class="trouble">The scan stopped at its limit. More may be deleted than is counted here.</p>}
      {groups.length === 0 && <p>{isPartial ? 'Nothing in the part that was scanned.' : 'Nothing.'}</p>}
      {groups.map((group) => (
        <div key={group.kind} class="impact">
          <strong>{describeGroup(group, details)}</strong>
          <ul class="keys">
            {group.keys.map((key) => (
              <li key={key}>{showName(key)}</li>
            ))}
            {group.count > group.keys.length && <li class="note">and more</li>}
          </ul>
        </div>
      ))}
      <p class="note">{notes.join(' ')}</p>
    </>
  )
}
