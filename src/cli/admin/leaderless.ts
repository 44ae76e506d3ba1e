/** The verdict of `status`, `doctor` and the console when no leader answered. Silence does not prove quorum loss. */

import { type FindingText, withAdvice } from '../../model/health-codes.ts'
import type { MetaSurvey } from '../../sdk/api/admin-types.ts'
import { plural } from '../format.ts'

interface Leaderless extends FindingText {
  readonly verdict: 'no answer' | 'no quorum'
}

export function describeLeaderless({ meta, namedLeader, newerChanges }: MetaSurvey, waitedMs: number): Leaderless {
  if (newerChanges !== undefined) {
    const next =
      'restore only if that server is permanently lost: see docs/operating/recover.md#the-server-that-wrote-alone'
    return { verdict: 'no quorum', ...withAdvice(newerChanges, next, '; ') }
  }
  const answering = meta.filter((node) => node.reachable).length
  const within = `within ${waitedMs < 1000 ? Math.ceil(waitedMs / 100) / 10 : Math.round(waitedMs / 1000)} s`
  if (answering === 0) {
    const next = 'check that the cluster runs and that --meta or --dir is right'
    return { verdict: 'no answer', ...withAdvice(`no meta node answered ${within}`, next) }
  }
  const answers = `${answering} of ${plural(meta.length, 'meta node')} answer`
  if (namedLeader !== undefined) {
    return { verdict: 'no answer', summary: `${answers}, but their leader at ${namedLeader} did not answer ${within}` }
  }
  const advice =
    2 * answering > meta.length
      ? 'they elect one within seconds if they can reach each other'
      : 'a majority must be up and reach each other'
  return { verdict: 'no quorum', summary: `${answers} but there is no leader: ${advice}` }
}
