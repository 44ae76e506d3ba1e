/** How much data fits into free space whose failure domains may differ in size. */

/** A disk or a node. It takes one replica of a chunk, or one member of a stripe. */
export interface FreePlace {
  readonly zone: string
  readonly machine: string
  readonly node: string
  readonly freeBytes: number
}

export interface Redundancy {
  /** Replicas, or the members of a stripe. */
  readonly width: number
  /** How many of them hold distinct data. */
  readonly data: number
  /** The most in one zone, machine or node, where there are enough of those. */
  readonly perDomain: number
}

export function usableBytes(places: readonly FreePlace[], { width, data, perDomain }: Redundancy): number {
  const levels = (['zone', 'machine', 'node'] as const).map((level) => {
    const domains = new Map<string, number[]>()
    for (const place of places) {
      const known = domains.get(place[level])
      if (known === undefined) domains.set(place[level], [place.freeBytes])
      else known.push(place.freeBytes)
    }
    const most = Math.max(perDomain, width - perDomain * (domains.size - 1))
    return { domains: [...domains.values()], most }
  })
  /** True if each of the `width` positions can take this many bytes. */
  const fits = (bytes: number): boolean =>
    levels.every(({ domains, most }) => {
      const taken = domains.map((free) => Math.min(most * bytes, sum(free.map((one) => Math.min(one, bytes)))))
      return sum(taken) >= width * bytes
    })
  let [low, high] = [0, Math.floor(sum(places.map(({ freeBytes }) => freeBytes)) / width)]
  // The bound ends the search also where numbers are too large to be exact.
  for (let steps = 0; steps < 64 && low < high; steps++) {
    const middle = Math.ceil((low + high) / 2)
    if (fits(middle)) low = middle
    else high = middle - 1
  }
  return low * data
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0)
}
