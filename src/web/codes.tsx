/** The cluster's health codes, each with the same advice that `holdfast doctor` prints. */

import type { VNode } from 'preact'
import type { LiveState } from '../console/protocol.ts'
import { type HealthAdvice, healthCodes } from '../model/health-codes.ts'
import { StatusIcon, type Tone } from './labels.tsx'

type Codes = NonNullable<LiveState['status']>['codes']

const tones: Readonly<Record<string, Tone>> = { critical: 'bad', notice: 'none' }

const parts = [
  ['meaning', 'Meaning'],
  ['check', 'Check'],
  ['act', 'Action'],
  ['verify', 'Verify'],
  ['undo', 'Undo'],
] as const

/** Renders text between backquotes as code. */
function withCommands(text: string): (VNode | string)[] {
  return text.split('`').map((part, at) => (at % 2 === 1 ? <code key={at}>{part}</code> : part))
}

function Advice({ advice }: { readonly advice: HealthAdvice }): VNode {
  return (
    <dl>
      {parts.map(([part, name]) => (
        <div key={part}>
          <dt>{name}</dt>
          <dd>{withCommands(advice[part])}</dd>
        </div>
      ))}
    </dl>
  )
}

export function CodeList({ codes }: { readonly codes: Codes }): VNode {
  const known: Readonly<Record<string, HealthAdvice>> = healthCodes
  return (
    <ul class="codes">
      {codes.map(({ code, severity, summary }) => {
        const advice = known[code]
        const line = (
          <>
            <StatusIcon tone={tones[severity] ?? 'warn'} /> <code>{code}</code> <span>{summary}</span>
          </>
        )
        return (
          <li key={code + summary}>
            {advice === undefined ? (
              line
            ) : (
              <details>
                <summary>{line}</summary>
                <Advice advice={advice} />
              </details>
            )}
          </li>
        )
      })}
    </ul>
  )
}
