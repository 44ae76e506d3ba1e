/** Describes the state of a stripe in words, for the command line and the console. */

interface StripeState {
  readonly missing: number
  readonly isDecodable: boolean
  readonly canLose: number
  readonly canLoseZone: boolean
  readonly isUnsealing: boolean
}

/** For example "1 member missing; survives 1 more node failure". */
export function stripeOutlook({ missing, isDecodable, canLose, canLoseZone, isUnsealing }: StripeState): string {
  const members = missing === 0 ? 'complete' : `${missing} member${missing === 1 ? '' : 's'} missing`
  const state = isUnsealing ? `${members}, returning to replicas` : members
  if (!isDecodable) return `${state}; cannot be decoded`
  if (canLose === 0) return `${state}; survives no further failure`
  const failures = `${canLose}${missing === 0 ? '' : ' more'} node failure${canLose === 1 ? '' : 's'}`
  return `${state}; survives ${failures}${canLoseZone ? ' or the loss of a zone' : ''}`
}
