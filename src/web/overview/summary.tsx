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

export function protectionTone(state: Protection['state']): Tone {
  return states[state][0]
}

/** Whether a copy outside the cluster would bring the data back. */
export function siteProtection(status: ClusterStatus, nowMs: number): Protection {
  const found = protectionOf({ status, drills: undefined, nowMs }).find(({ loss }) => loss === 'the site')
  return found ?? { loss: 'the site', state: 'unknown', text: '' }
}

export function ProtectionLine({ protection: { state, text } }: { readonly protection: Protection }): VNode {
  return (
    <>
      <StatusIcon tone={protectionTone(state)} /> <b>{states[state][1]}:</b> {withQuotedCommands(text)}
    </>
  )
}

export function Summary({ status, nowMs }: { readonly status: ClusterStatus; readonly nowMs: number }): VNode {
  const { value: drills } = useQuery<LiveDrillView>('/api/drill/live', Math.floor(nowMs / refreshMs))
  return (
    <dl class="pairs summary" aria-label="Protection">
      <div>
        <dt>Space</dt>
        <dd>{showRoom(status)}</dd>
      </div>
      {protectionOf({ status, drills, nowMs }).map((one) => (
        <div key={one.loss}>
          <dt>{one.loss.charAt(0).toUpperCase() + one.loss.slice(1)}</dt>
          <dd>
            <ProtectionLine protection={one} />
          </dd>
        </div>
      ))}
    </dl>
  )
}
