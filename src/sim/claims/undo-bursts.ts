/** Takes a mistake back from the list of bursts, as a user of `holdfast undo` does. */

import type { Store } from '../../sdk/api/types.ts'

/**
 * Undefined if the list does not tell the changes after `sinceMs` from earlier ones. The result undoes them, and
 * resolves to the cause if that is incomplete.
 */
export async function undoBursts(
  { undo }: Store,
  bucket: string,
  prefix: string,
  sinceMs: number,
): Promise<(() => Promise<string | undefined>) | undefined> {
  const [scope] = await undo.scopes(bucket, { prefix })
  if (scope === undefined) return undefined
  const bursts = (await undo.bursts(scope)).bursts.filter(({ lastMs }) => lastMs > sinceMs)
  if (bursts.length === 0 || bursts.some(({ firstMs, kind }) => firstMs <= sinceMs || kind === 'steady'))
    return undefined
  return async () => {
    let failure: string | undefined
    for (const burst of bursts) {
      let after: string | undefined
      do {
        const { isComplete, loss, outcomes, next } = await undo.step(scope, { burst, after, limit: 20 })
        if (!isComplete) failure = JSON.stringify(loss ?? outcomes.find(({ action }) => action !== 'restore') ?? {})
        after = next
      } while (after !== undefined)
    }
    return failure
  }
}
