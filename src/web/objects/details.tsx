/** The facts of one object, and the checksums and replica locations of its chunks. */

import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import { plural, showBytes, showName, showTime } from '../../cli/format.ts'
import type { ObjectPage } from '../../console/protocol.ts'
import { stripeOutlook } from '../../model/erasure/outlook.ts'
import type { StripeDetails } from '../../sdk/api/erasure-types.ts'
import type { ChunkExplained } from '../../sdk/api/types.ts'
import { useQuery, withQuery } from '../api.ts'
import { ErrorNote, Panel, StatusIcon, showCount, type Tone } from '../labels.tsx'
import { useRights } from '../session.ts'

const stateWords: Readonly<Record<string, string>> = {
  current: 'ok',
  stale: 'being checked',
  corrupt: 'damaged',
  copying: 'being copied',
  deleting: 'being deleted',
}

function replicaTone(state: string): Tone {
  if (state === 'current') return 'good'
  if (state === 'replaced') return 'none'
  return state === 'copying' || state === 'deleting' ? 'busy' : 'bad'
}

/** The leader's explanation of a chunk's state, fetched on demand. */
function Why({ id }: { readonly id: string }): VNode {
  const { value, error } = useQuery<ChunkExplained>(withQuery('/api/chunk', { id }))
  if (error !== undefined) return <ErrorNote error={error} />
  return (
    <>
      <p class="note">{value?.summary ?? 'loading'}</p>
      {value?.stripeDetails !== undefined && <Stripe stripe={value.stripeDetails} />}
    </>
  )
}

function Stripe({ stripe }: { readonly stripe: StripeDetails }): VNode {
  return (
    <>
      <p class="note">
        Stripe {stripe.scheme}: {stripeOutlook(stripe)}
      </p>
      <ul class="members">
        {stripe.members.map(({ id, role, replicas, summary }) => (
          <li key={id}>
            <StatusIcon tone={replicaTone(replicas[0]?.state ?? 'lost')} /> {role} <code>{id}</code>{' '}
            <strong>{replicas.map(({ node, zone, state }) => `${node} (zone ${zone}, ${state})`).join(', ')}</strong>{' '}
            <span>{summary}</span>
          </li>
        ))}
      </ul>
    </>
  )
}

function Chunk({ chunk, number }: { readonly chunk: ObjectPage['chunks'][number]; readonly number: number }): VNode {
  const [asked, setAsked] = useState(false)
  const mayAsk = useRights().may('Monitor')
  const { id, size, root, replicas, repaired, stripe } = chunk
  return (
    <li class="chunk">
      <p>
        <b>{showCount(number)}</b> <code>{id}</code> <span>{showBytes(size)}</span>
        <span>
          checksum <code>{root}</code>
        </span>
        {stripe !== undefined && (
          <span>
            erasure-coded in stripe <code>{stripe}</code>
          </span>
        )}
        {mayAsk && (
          <button type="button" aria-expanded={asked} onClick={() => setAsked(!asked)}>
            Explain
          </button>
        )}
      </p>
      <ul>
        {replicas.map(({ node, disk, state }) => {
          const shown = repaired && (state === 'lost' || state === 'corrupt') ? 'replaced' : state
          return (
            <li key={disk}>
              <StatusIcon tone={replicaTone(shown)} /> <strong>{node}</strong> disk {disk}{' '}
              <span>{stateWords[shown] ?? shown}</span>
            </li>
          )
        })}
      </ul>
      {asked && <Why id={id} />}
    </li>
  )
}

interface DetailsProps {
  readonly page: ObjectPage
  readonly turn: (from: number) => void
  /** Further panels, which come before the chunks. */
  readonly children: ComponentChildren
}

export function ObjectDetails({ page, turn, children }: DetailsProps): VNode {
  const { object, chunks, from, total } = page
  const facts = [
    [
      'Size',
      object.size < 1024 ? showBytes(object.size) : `${showBytes(object.size)} (${showCount(object.size)} bytes)`,
    ],
    ['Modified', `${showTime(object.modifiedMs)} UTC`],
    ['Type', object.contentType],
    ['ETag', object.etag],
    ['Version in the SDK', String(object.version)],
    ...Object.entries(object.metadata),
  ]
  const end = from + chunks.length
  const note =
    end - from < total ? `${showCount(from + 1)} to ${showCount(end)} of ${showCount(total)}` : plural(total, 'chunk')
  return (
    <div class="panels">
      <Panel title="Object" wide>
        <dl class="facts">
          {facts.map(([name = '', value = '']) => (
            <div key={name}>
              <dt>{showName(name)}</dt>
              <dd>{showName(value)}</dd>
            </div>
          ))}
        </dl>
      </Panel>
      {children}
      <Panel title="Where it is stored" note={note} wide>
        <p class="note">
          {total === 0
            ? 'The object is empty, so no disk holds anything of it.'
            : 'An object is stored in pieces, called chunks. These disks hold each of them.'}
        </p>
        <ol class="chunks">
          {chunks.map((chunk, at) => (
            <Chunk key={`${from + at} ${chunk.id}`} chunk={chunk} number={from + at + 1} />
          ))}
        </ol>
        {total > chunks.length && (
          <p class="pages">
            <button type="button" disabled={from === 0} onClick={() => turn(Math.max(0, from - 100))}>
              Back
            </button>
            <button type="button" disabled={end >= total} onClick={() => turn(end)}>
              Next
            </button>
          </p>
        )}
      </Panel>
    </div>
  )
}
