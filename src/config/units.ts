/**
 * Sizes, durations and booleans as people write them. Flags, environment variables and files all use these parsers.
 *
 * Each parser returns undefined for text that it does not understand. The caller knows the option and words the error.
 */

const decimal = String.raw`\d+(?:\.\d+)?|\.\d+`
const sizePattern = new RegExp(String.raw`^(${decimal})\s*(?:([kmgtp])(i?)(b?)|b|bytes?)?$`, 'i')
const durationPart = new RegExp(String.raw`(${decimal})\s*([a-z]+)\s*`, 'giy')
const numberPattern = new RegExp(`^(?:${decimal})$`)

/** Largest first, which is the order that the parts of `1h30m` must have. */
const durationUnits: readonly (readonly [ms: number, names: readonly string[]])[] = [
  [604_800_000, ['w', 'week', 'weeks']],
  [86_400_000, ['d', 'day', 'days']],
  [3_600_000, ['h', 'hr', 'hrs', 'hour', 'hours']],
  [60_000, ['m', 'min', 'mins', 'minute', 'minutes']],
  [1000, ['s', 'sec', 'secs', 'second', 'seconds']],
  [1, ['ms', 'msec', 'millisecond', 'milliseconds']],
]

/** Below this, a size without a unit was more likely meant in MiB or GiB than in bytes. */
const plausibleBytesMin = 2 ** 20

/** A number without a unit, or undefined. */
export function parseBareNumber(text: string): number | undefined {
  return numberPattern.test(text.trim()) ? Number(text) : undefined
}

/** Zero often means "never" or "no limit", so a small positive value must not become zero. */
function roundPositive(value: number): number | undefined {
  return value > 0 && value < 0.5 ? undefined : Math.round(value)
}

/** A size in bytes. As in GNU coreutils, `GB` is a power of 1000, and `G` and `GiB` are powers of 1024. Case is ignored. */
export function parseBytes(text: string): number | undefined {
  const [, digits, prefix, binary, suffix] = sizePattern.exec(text.trim()) ?? []
  if (digits === undefined) return undefined
  const amount = Number(digits)
  if (prefix === undefined) return Number.isInteger(amount) ? amount : undefined
  const base = binary === '' && suffix !== '' ? 1000 : 1024
  return roundPositive(amount * base ** ('kmgtp'.indexOf(prefix.toLowerCase()) + 1))
}

/** A duration with units, such as `90s`, `1.5 h` or `1h30m`, in milliseconds. */
export function parseDuration(text: string): number | undefined {
  const trimmed = text.trim()
  // systemd and others read "1M" as one month.
  if (/^[\d.\s]+M$/.test(trimmed)) return undefined
  let totalMs = 0
  let previousUnitMs = Number.POSITIVE_INFINITY
  let parsedLength = 0
  for (const [part, digits, name = ''] of trimmed.matchAll(durationPart)) {
    const unitMs = durationUnits.find(([, names]) => names.includes(name.toLowerCase()))?.[0]
    if (unitMs === undefined || unitMs >= previousUnitMs) return undefined
    totalMs += Number(digits) * unitMs
    previousUnitMs = unitMs
    parsedLength += part.length
  }
  return parsedLength > 0 && parsedLength === trimmed.length ? roundPositive(totalMs) : undefined
}

export function parseBoolean(text: string): boolean | undefined {
  if (/^(on|true|yes|y|1|enabled?)$/i.test(text.trim())) return true
  return /^(off|false|no|n|0|disabled?)$/i.test(text.trim()) ? false : undefined
}

/** Says how a duration without a unit is read. Undefined when it has a unit, or is zero. */
export function bareDurationWarning(text: string): string | undefined {
  const ms = parseBareNumber(text)
  if (ms === undefined || ms === 0) return undefined
  const seconds = ms >= 1000 ? ` (${ms / 1000} s)` : ''
  return `${ms} has no unit and is read as ${ms} ms${seconds}: write ${ms}ms, or ${ms}s if you mean seconds`
}

/** Says how a small size without a unit is read. Undefined when it has a unit, is zero, or is plausible in bytes. */
export function bareSizeWarning(text: string): string | undefined {
  const bytes = parseBareNumber(text)
  if (bytes === undefined || bytes === 0 || bytes >= plausibleBytesMin) return undefined
  return `${bytes} has no unit and is read as ${bytes} bytes: write ${bytes}B, or a unit such as ${bytes}MiB`
}
