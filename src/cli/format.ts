/** Human-readable numbers and tables. */

export { showBytes } from '../model/disks/space.ts'

/** Seconds as `45s`, `3m 05s` or `2h 10m`. */
export function showSeconds(seconds: number): string {
  const whole = Math.round(seconds)
  if (whole < 60) return `${whole}s`
  if (whole < 3600) return `${Math.floor(whole / 60)}m ${String(whole % 60).padStart(2, '0')}s`
  return `${Math.floor(whole / 3600)}h ${String(Math.floor((whole % 3600) / 60)).padStart(2, '0')}m`
}

/** Milliseconds since 1970 as `2026-01-31 23:59:59` UTC. */
export function showTime(ms: number): string {
  return new Date(ms).toISOString().slice(0, 19).replace('T', ' ')
}

/** True while a missing time of an incident reads as "not yet". A machine's incident may stay open after that. */
export function isRecovering(incident: {
  readonly open: boolean
  readonly verifiedMs: number | null
  readonly parts?: readonly { readonly open: boolean }[]
}): boolean {
  const { open, verifiedMs, parts } = incident
  return open && (verifiedMs === null || (parts?.some((part) => part.open) ?? true))
}

/** `3 chunks`, `1 chunk`. */
export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** A suffix for the result of a transfer, if some of the data would not survive the loss of one zone. */
export function showSingleZone({ zones }: { readonly zones?: number }): string {
  return zones === 1 ? ' (in 1 zone)' : ''
}

/** Escapes control characters, which would let a name manipulate the terminal. */
export function showName(name: string): string {
  return name.replace(
    /[\p{Cc}\p{Cf}\u2028\u2029]/gu,
    (char) => `\\u${(char.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}`,
  )
}

let widthOf = (text: string): number => text.length

/** Sets how tables measure text. The browser bundle includes this file, so it cannot load the measuring library itself. */
export function measureTablesWith(measure: (text: string) => number): void {
  widthOf = measure
}

/** Aligns rows in columns, two spaces apart. Right-aligns the columns named in `right`. Escapes control characters. */
export function table(
  header: readonly string[],
  rows: readonly (readonly string[])[],
  right: readonly string[] = [],
): string {
  const all = (header.length === 0 ? rows : [header, ...rows]).map((row) =>
    row.map(showName).map((text) => ({ text, width: widthOf(text) })),
  )
  const widths: number[] = []
  for (const row of all) row.forEach(({ width }, at) => (widths[at] = Math.max(widths[at] ?? 0, width)))
  const lines = all.map((row) =>
    row
      .map(({ text, width }, at) => {
        const padding = ' '.repeat((widths[at] ?? 0) - width)
        return right.includes(header[at] ?? '') ? padding + text : text + padding
      })
      .join('  ')
      .trimEnd(),
  )
  return lines.join('\n')
}

export const helpColumns = 80

/** Joins words into lines of at most `width` characters. A longer word has its own line. */
export function wrapped(words: readonly string[], width: number): string[] {
  const lines: string[] = []
  for (const word of words) {
    const fits = (lines.at(-1)?.length ?? width) + word.length < width
    lines.push(fits ? `${lines.pop()} ${word}` : word)
  }
  return lines
}

/** A long line is continued as in a shell, and can be pasted. A flag stays with its value. */
function exampleLines(line: string): string {
  if (line.length <= helpColumns - 2) return `  ${line}`
  const [command = '', comment] = line.split(/ +(?=# )/)
  const words = command.match(/(?:--[\w-]+ (?!-))?(?:'[^']*'|"[^"]*"|\S)+/g) ?? []
  return `${comment === undefined ? '' : `  ${comment}\n`}  ${wrapped(words, helpColumns - 6).join(' \\\n    ')}`
}

/** Command lines to show below a help text. */
export function examples(...lines: readonly string[]): string {
  return `\nExamples:\n${lines.map(exampleLines).join('\n')}`
}
