/** The usable space and the protection against each loss, as `holdfast status` shows them on a terminal. */

import type { VNode } from 'preact'
import { type Protection, protectionOf, showRoom } from '../../cli/summary/protection.ts'
import type { LiveDrillView } from '../../console/protocol.ts'
import type { ClusterStatus } from '../../sdk/api/admin-types.ts'
import { useQuery } from '../api.ts'
import { StatusIcon, type Tone } from '../labels.tsx'

const refreshMs = 30_000

const states: Readonly<Record<Protection['state'], readonly [Tone, string]>> = {
  yes: ['good', 'Protected'],
  partly: ['warn', 'Partly protected'],
  no: ['bad', 'Not protected'],
  unknown: ['none', 'Unknown'],
}

/** Renders each quoted command as code. */
export function withQuotedCommands(text: string): (VNode | string)[] {
  return text.split(/"(holdfast [^"]*)"/).map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part))
}

export function Summary({ status, nowMs }: { readonly status: ClusterStatus; readonly nowMs: number }): VNode {
  const { value: drills } = useQuery<LiveDrillView>('/api/drill/live', Math.floor(nowMs / refreshMs))
  return (
    <dl class="pairs summary" aria-label="Protection">
      <div>
        <dt>Space</dt>
        <dd>{showRoom(status)}</dd>
      </div>
      {protectionOf({ status, drills, nowMs }).map(({ loss, state, text }) => (
        <div key={loss}>
          <dt>{loss.charAt(0).toUpperCase() + loss.slice(1)}</dt>
          <dd>
            <StatusIcon tone={states[state][0]} /> <b>{states[state][1]}:</b> {withQuotedCommands(text)}
          </dd>
        </div>
      ))}
    </dl>
  )
}
