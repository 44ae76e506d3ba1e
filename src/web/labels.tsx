/** Components and formatters shared by all views: status icons, times, panels and responsive tables. */

import type { ComponentChildren, VNode } from 'preact'
import { showSeconds } from '../cli/format.ts'

/** `busy` means that an operation is in progress. */
export type Tone = 'good' | 'warn' | 'bad' | 'busy' | 'none'

const signs: Readonly<Record<Tone, string>> = {
  good: 'M3 8.5l3.2 3.2L13 5',
  warn: 'M8 2L15 14H1zM8 6.5v3.5M8 11.8v.4',
  bad: 'M4 4l8 8M12 4l-8 8',
  busy: 'M13 8a5 5 0 1 1-2-4M11 1v3.2H7.8',
  none: 'M4 8h8',
}

/** A status icon, distinct in shape as well as colour. Hidden from screen readers: the adjacent text repeats it. */
export function StatusIcon({ tone }: { readonly tone: Tone }): VNode {
  return (
    <svg class={`sign ${tone}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={signs[tone]} />
    </svg>
  )
}

/** `0.4 s`, `12 s`, `3m 05s`. */
export function showSpan(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`
  return ms < 60_000 ? `${(ms / 1000).toFixed(ms < 10_000 ? 1 : 0)} s` : showSeconds(ms / 1000)
}

/** `12 s ago`. */
export function showAgo(atMs: number, nowMs: number): string {
  const ms = nowMs - atMs
  if (ms < 2000) return 'just now'
  if (ms < 48 * 3_600_000) return `${showSeconds(ms / 1000)} ago`
  return `${Math.round(ms / 86_400_000)} days ago`
}

export function showShare(share: number): string {
  const percent = share * 100
  return `${percent > 0 && percent < 10 ? percent.toFixed(1) : Math.round(percent)} %`
}

export function showCount(count: number): string {
  return count.toLocaleString('en')
}

interface PanelProps {
  readonly title: string
  readonly note?: ComponentChildren
  readonly wide?: boolean
  readonly children: ComponentChildren
}

export function Panel({ title, note, wide, children }: PanelProps): VNode {
  return (
    <section class={wide === true ? 'panel wide' : 'panel'} aria-label={title}>
      <header>
        <h2>{title}</h2>
        {note !== undefined && <p class="note">{note}</p>}
      </header>
      {children}
    </section>
  )
}

/** What only some operators need. */
export function Details({
  summary,
  children,
}: {
  readonly summary: string
  readonly children: ComponentChildren
}): VNode {
  return (
    <details>
      <summary>{summary}</summary>
      {children}
    </details>
  )
}

/** Names with their values. A pair without a value is left out. */
export function Pairs({ pairs }: { readonly pairs: readonly (readonly [string, string | null | undefined])[] }): VNode {
  return (
    <dl class="pairs">
      {pairs.map(
        ([name, text]) =>
          text && (
            <div key={name + text}>
              <dt>{name.charAt(0).toUpperCase() + name.slice(1)}</dt>
              <dd>{text}</dd>
            </div>
          ),
      )}
    </dl>
  )
}

interface TableProps {
  readonly label: string
  /** Column names. A trailing "#" marks a numeric column, and a "!" a column of buttons. */
  readonly head: readonly string[]
  readonly rows: readonly { readonly key: string | number; readonly cells: readonly ComponentChildren[] }[]
}

const columnKinds: Readonly<Record<string, string>> = { '#': 'number', '!': 'controls' }

/** On a narrow screen each row becomes a block that repeats the column names. */
export function Table({ label, head, rows }: TableProps): VNode {
  const names = head.map((name) => name.replace(/[#!]$/, ''))
  const kind = (at: number): string | undefined => columnKinds[head[at]?.at(-1) ?? '']
  return (
    <table aria-label={label}>
      <thead>
        <tr>
          {names.map((name, at) => (
            <th key={name} scope="col" class={kind(at)}>
              {name}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ key, cells }) => (
          <tr key={key}>
            {cells.map((cell, at) => (
              <td key={names[at]} class={kind(at)} data-name={names[at]}>
                {cell}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}

export function ErrorNote({ error }: { readonly error: string }): VNode {
  return (
    <p class="trouble" role="alert">
      <StatusIcon tone="warn" /> {error}
    </p>
  )
}

interface PendingProps {
  readonly value: unknown
  readonly error: string | undefined
}

/** Shows a loading note until the value arrives, or the error. */
export function Pending({ value, error }: PendingProps): VNode | null {
  if (error !== undefined) return <ErrorNote error={error} />
  return value === undefined ? <p class="note">Loading.</p> : null
}
