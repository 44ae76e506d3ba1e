/**
 * Decides when one of two servers takes puts alone (docs/design/two-machines.md).
 *
 * Invariants: it begins only with a witness, exactly two machines with disks, and one of them away. It ends as soon as
 * another machine takes puts. A period is dropped only after its chunks are on a second machine.
 */

/** A put survives one more disk if the machine has two. More would only be moved away again. */
const acksMax = 2

export interface StorageMachine {
  readonly name: string
  /** Its disks that could take a put. */
  readonly disks: number
  /** `present`: only lack of space could keep one of its disks from taking a put. `unknown`: the leader is new. */
  readonly presence: 'present' | 'away' | 'unknown'
}

interface Period {
  readonly machine: string
  readonly isWriting: boolean
  readonly acks: number
}

export interface AloneFacts {
  readonly hasWitness: boolean
  readonly machines: readonly StorageMachine[]
  readonly periods: readonly Period[]
  /** The machines whose data is known to be on another one too, or that have no disk left. */
  readonly copied: readonly string[]
}

export interface AloneStep {
  readonly machine: string
  readonly state: 'writing' | 'copying' | 'copied'
  readonly acks: number
}

export function aloneAcks(disks: number): number {
  return Math.max(1, Math.min(acksMax, disks))
}

/** Undefined if there is nothing to do now. */
export function nextAloneStep(facts: AloneFacts): AloneStep | undefined {
  const { periods, copied } = facts
  const writing = periods.find(({ isWriting }) => isWriting)
  const step = writing === undefined ? beginning(facts) : whileWriting(facts, writing)
  const done = periods.find((one) => one !== writing && copied.includes(one.machine))
  return step ?? (done && { machine: done.machine, state: 'copied', acks: done.acks })
}

function beginning({ hasWitness, machines }: AloneFacts): AloneStep | undefined {
  const survivor = machines.find(({ presence }) => presence === 'present')
  if (hasWitness && survivor && machines.length === 2 && machines.some(({ presence }) => presence === 'away'))
    return { machine: survivor.name, state: 'writing', acks: aloneAcks(survivor.disks) }
  return undefined
}

/** The removal of the dead server does not end it, because puts would then stop until its replacement has joined. */
function whileWriting({ hasWitness, machines }: AloneFacts, { machine, acks }: Period): AloneStep | undefined {
  const own = machines.find(({ name }) => name === machine)
  if (!hasWitness || own === undefined || machines.some((one) => one !== own && one.presence === 'present'))
    return { machine, state: 'copying', acks }
  return aloneAcks(own.disks) === acks ? undefined : { machine, state: 'writing', acks: aloneAcks(own.disks) }
}
