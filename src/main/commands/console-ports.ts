/** The ports that the console tries. A separate file, so that `holdfast up` can check them before the console loads. */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'

/** The console of a cluster whose first node is at 7400 is at 7490. */
const portOffset = 90
const portsTried = 10

/** Ports to try: the requested one, none for `off`, or a range from `first` + 90. Throws USAGE. */
export function consolePorts(asked: string | undefined, first = 7400): readonly number[] {
  if (asked === 'off') return []
  if (asked === undefined) return Array.from({ length: portsTried }, (_, at) => (first + portOffset + at) % 65_536)
  const port = /^\d{1,5}$/.test(asked) ? Number(asked) : Number.NaN
  if (port <= 65_535) return [port]
  throw new StoreError('USAGE', `port ${quote(asked)} of the console is out of bounds: use 0 (any free one) to 65535`)
}
