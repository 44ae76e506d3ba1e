/** Describes the state of a stripe in words, for the command line and the console. */

interface StripeState {
  readonly missing: number
  readonly isDecodable: boolean
  readonly canLose: number
  readonly canLoseDisks?: number
  readonly canLoseZone: boolean
  readonly isUnsealing: boolean
}

/** For example "1 member missing; survives 1 more node failure". */
export function stripeOutlook({
  missing,
  isDecodable,
  canLose,
  canLoseDisks = 0,
  canLoseZone,
  isUnsealing,
}: StripeState): string {
  const members = missing === 0 ? 'complete' : `${missing} member${missing === 1 ? '' : 's'} missing`
  const state = isUnsealing ? `${members}, returning to replicas` : members
  if (!isDecodable) return `${state}; cannot be decoded`
  if (canLose + canLoseDisks === 0) return `${state}; survives no further failure`
  const show = (count: number, unit: string): string[] =>
    count === 0 ? [] : [`${count}${missing === 0 ? '' : ' more'} ${unit} failure${count === 1 ? '' : 's'}`]
  const failures = [...show(canLoseDisks, 'disk'), ...show(canLose, 'node')].join(' or ')
  return `${state}; survives ${failures}${canLoseZone ? ' or the loss of a zone' : ''}`
}
