/** Estimates how fast free space is taken, and how long it lasts (docs/operating/space.md#warnings). */

const hourMs = 3_600_000
const dayMs = 24 * hourMs
const periodMs = 2 * hourMs
const periodsMax = (7 * dayMs) / periodMs
const historyMinMs = 6 * hourMs

/** The net change of free space during a measured time. */
export interface Period {
  readonly spanMs: number
  readonly takenBytes: number
  readonly freedBytes: number
}

function netOf(period: Period | undefined): number {
  return period === undefined ? 0 : period.takenBytes - period.freedBytes
}

function sum<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((total, item) => total + valueOf(item), 0)
}

/** Adds a measurement to a history of at most a week, oldest first. `takenBytes` may be negative. */
export function withMeasurement(periods: readonly Period[], spanMs: number, takenBytes: number): Period[] {
  const last = periods.at(-1)
  const open = last !== undefined && last.spanMs < periodMs ? last : undefined
  const net = Math.round(netOf(open) + takenBytes)
  const period = {
    spanMs: Math.round((open?.spanMs ?? 0) + spanMs),
    takenBytes: Math.max(0, net),
    freedBytes: Math.max(0, -net),
  }
  return [...(open === undefined ? periods : periods.slice(0, -1)), period].slice(-periodsMax)
}

/** The busiest two adjacent periods count only as much as the next busiest, because a single import is no trend. */
function rateOf(periods: readonly Period[]): number {
  const pairs = periods.slice(1).map((period, at) => netOf(periods[at]) + netOf(period))
  const busiest = pairs.indexOf(Math.max(...pairs))
  const capBytes = Math.max(0, ...periods.filter((_, at) => at !== busiest && at !== busiest + 1).map(netOf))
  return (dayMs * sum(periods, (period) => Math.min(capBytes, netOf(period)))) / sum(periods, ({ spanMs }) => spanMs)
}

/**
 * Bytes per day, or undefined if the history is too short. The week shows nightly jobs. The last day shows a new load,
 * and growth after a large delete.
 */
export function growthPerDay(periods: readonly Period[]): number | undefined {
  if (sum(periods, ({ spanMs }) => spanMs) < historyMinMs) return undefined
  return Math.max(0, rateOf(periods), rateOf(periods.slice(-dayMs / periodMs)))
}

export interface Filling {
  readonly freeBytes: number
  readonly bytesPerDay: number
}

/**
 * The days until fewer than `needed` pools have room, and the pools that are full by then. The others take over the
 * growth of a full pool. Undefined if that never happens.
 */
export function untilFull<Pool extends Filling>(
  pools: readonly Pool[],
  needed: number,
): { days: number; full: Pool[] } | undefined {
  const open = pools.map((pool) => ({ pool, free: pool.freeBytes, rate: pool.bytesPerDay }))
  const daysOf = ({ free, rate }: (typeof open)[number]): number => (free <= 0 ? 0 : free / rate)
  const full: Pool[] = []
  let days = 0
  while (open.length >= needed) {
    const lasts = open.map(daysOf)
    const step = Math.min(...lasts)
    const [first] = open.splice(lasts.indexOf(step), 1)
    if (first === undefined || !Number.isFinite(step)) return undefined
    days += step
    full.push(first.pool)
    for (const other of open) {
      other.free -= other.rate * step
      other.rate += first.rate / open.length
    }
  }
  return { days, full }
}
