/** A leader of release 0.6 or older sends only the summary of a finding. The patterns here match the texts of those releases. */

import type { FindingText } from '../../model/health-codes.ts'

/** A summary gives its facts first. Its advice starts with a clause that is an order, a condition or a command. */
const adviceStart =
  /[:;] (?:"holdfast |(?:add|bring|check|correct|enlarge|fix|free|if|keep|mount|remove|repair it|replace|restart|run|see|set|start|stop|to replace|upgrade|wait) )/

export function partsOfOlder({
  code,
  summary,
}: {
  readonly code: string
  readonly summary: string
}): Omit<FindingText, 'summary'> {
  const at = code === 'CHUNKS_LOST' ? summary.indexOf(': ') : summary.search(adviceStart)
  const cause = (at > 0 ? summary.slice(0, at) : summary).replace(/^failed: /, 'a disk has failed: ')
  return at > 0 ? { cause, next: summary.slice(at + 2) } : { cause }
}
