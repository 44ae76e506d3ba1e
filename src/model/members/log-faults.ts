/** Why a meta member cannot append to its log (docs/RULES.md, rule 30). */

export const logFaults = {
  hung: 'the drive of its data directory hangs',
  failing: 'the drive of its data directory fails writes',
  full: 'the drive of its data directory is full',
  behind: 'it has not stored the latest entry',
} as const
export type LogFault = keyof typeof logFaults

/** A fault that only a newer node knows is still a fault. */
export function logFaultOf(name: string): LogFault | undefined {
  if (name === '') return undefined
  return Object.hasOwn(logFaults, name) ? (name as LogFault) : 'failing'
}

export interface MemberHealth {
  readonly reachable: boolean
  /** The protocol has an empty text for none. */
  readonly logFault?: string | undefined
}

/** Only such a member counts towards a quorum. Answering heartbeats needs no disk. */
export function canAppend({ reachable, logFault }: MemberHealth): boolean {
  return reachable && !logFault
}
