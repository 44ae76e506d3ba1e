/** A bucket's erasure coding policy, its progress and its saving. */

import type { VNode } from 'preact'
import { useEffect } from 'preact/hooks'
import { erasureNotes, showAge, showCounted } from '../../cli/erasure/text.ts'
import { showBytes, showName } from '../../cli/format.ts'
import type { ErasureStatus } from '../../sdk/api/erasure-types.ts'
import { useQuery, withQuery } from '../api.ts'
import { Panel } from '../labels.tsx'
import { useReload } from './forms.tsx'

const refreshMs = 5000

/** Nothing for a bucket without a policy or a stripe, and in a cluster that has no erasure coding yet. */
export function BucketErasure({ bucket }: { readonly bucket: string }): VNode | null {
  const [version, reload] = useReload()
  const { value } = useQuery<ErasureStatus>(withQuery('/api/erasure', { bucket }), version)
  useEffect(() => {
    const timer = setTimeout(reload, refreshMs)
    return () => clearTimeout(timer)
  }, [value])
  const found = value?.buckets[0]
  if (found === undefined || (found.scheme === null && found.stripes === 0)) return null
  const facts = [
    ['Scheme', found.scheme ?? 'off'],
    ...(found.afterMs === null ? [] : [['Converts after', showAge(found.afterMs)]]),
    ['Coded', showBytes(found.codedBytes)],
    ['Pending', showCounted(found, found.pendingBytes)],
    ['Disk space saved', showBytes(found.savedBytes)],
    ...(found.returningBytes > 0 ? [['Returning to replicas', showBytes(found.returningBytes)]] : []),
  ]
  return (
    <div class="below">
      <Panel title="Erasure coding" wide>
        <dl class="facts">
          {facts.map(([name, text]) => (
            <div key={name}>
              <dt>{name}</dt>
              <dd>{text}</dd>
            </div>
          ))}
        </dl>
        {erasureNotes(found).map((note) => (
          <p key={note} class="note">
            {showName(`${note.charAt(0).toUpperCase()}${note.slice(1)}.`)}
          </p>
        ))}
      </Panel>
    </div>
  )
}
