/** Plans policies and groups. One whose name is taken gets another, because its users must not get the rights of a namesake. */

import type { MinioArchive, MinioGroup } from '../../model/access/minio-archive.ts'
import { accessLimits, isAccessName } from '../../model/access/rules.ts'
import { asUpdate, type Call, type Existing, hasSameNames, policyToStore, skipped, type Step } from './plan.ts'

/** What a policy or a group means for its users. */
export interface Right {
  /** Undefined if the cluster does not get it. */
  readonly name: string | undefined
  /** Why its users must be disabled. */
  readonly blocks: string | undefined
  readonly hasDeny: boolean
  /** An import below cluster version 5 skips this policy, so its users may still lack it. */
  readonly wasSkipped?: boolean
}

export interface Rights {
  readonly steps: readonly Step[]
  /** By their names in MinIO. */
  readonly policies: ReadonlyMap<string, Right>
  readonly groups: ReadonlyMap<string, Right>
}

const stemMax = 50

/** Chooses the names of one kind. */
class Names {
  readonly #ofArchive: ReadonlySet<string>
  readonly #chosen = new Set<string>()

  constructor(ofArchive: readonly { readonly name: string }[]) {
    this.#ofArchive = new Set(ofArchive.map(({ name }) => name))
  }

  /** The first name that is free or already has the wanted content, so that a repeat finds the same one. */
  choose(own: string, fits: (name: string) => boolean): string {
    const stem = `minio-${own.replaceAll(/[^\w+=,.@-]/g, '-').slice(0, stemMax)}`
    for (let n = 0; ; n++) {
      const name = n === 0 ? own : n === 1 ? stem : `${stem}-${n}`
      const isReserved = this.#chosen.has(name) || (n > 0 && this.#ofArchive.has(name))
      if (isReserved || !isAccessName(name) || !fits(name)) continue
      this.#chosen.add(name)
      return name
    }
  }
}

function stepOf(kind: Step['kind'], own: string, name: string, notes: readonly string[], call: Call | undefined): Step {
  const outcome = call === undefined ? 'present' : 'created'
  return { kind, name: own, outcome, ...(name !== own && { renamedTo: name }), notes, calls: call ? [call] : [] }
}

/** What a user or group gets from the policies or groups that it has in MinIO. */
export function held(
  named: readonly string[],
  rights: ReadonlyMap<string, Right>,
): Omit<Right, 'name'> & { readonly names: string[]; readonly missing: string[] } {
  const found = [...new Set(named)].flatMap((name) => rights.get(name) ?? [])
  return {
    names: found.flatMap(({ name }) => name ?? []),
    missing: named.filter((name) => rights.get(name)?.name === undefined),
    blocks: found.find(({ blocks }) => blocks !== undefined)?.blocks,
    hasDeny: found.some(({ hasDeny }) => hasDeny),
  }
}

/** The policies that an earlier import left out. Undefined if `attached` differs from MinIO's in another way. */
export function stillToAttach(
  named: readonly string[],
  rights: ReadonlyMap<string, Right>,
  attached: readonly string[],
): string[] | undefined {
  const late = held(
    named.filter((one) => rights.get(one)?.wasSkipped === true),
    rights,
  ).names.filter((one) => !attached.includes(one))
  return hasSameNames(held(named, rights).names, [...attached, ...late]) ? late : undefined
}

export function missingPolicies(missing: readonly string[]): string[] {
  return missing.length === 0 ? [] : [`it lacks the policies that were not imported: ${missing.join(', ')}`]
}

function planPolicies({ policies }: MinioArchive, existing: Existing, steps: Step[]): Map<string, Right> {
  const names = new Names(policies)
  const rights = new Map<string, Right>()
  for (const { name: own, document: given } of policies) {
    const translated = policyToStore(given, { bytesMax: accessLimits.policyBytesMax }, existing)
    const { document, rewritten, isBroken, hasDeny } = translated
    if (document === undefined) {
      steps.push(skipped('policy', own, ...translated.notes, 'no statement is left'))
      continue
    }
    const name = names.choose(own, (one) => [undefined, document, rewritten].includes(existing.policies.get(one)))
    const notes = [...translated.notes, ...(isBroken ? ['it denies everything until you replace it'] : [])]
    const stored = existing.policies.get(name)
    const step = stepOf('policy', own, name, notes, stored === document ? undefined : { putPolicy: { name, document } })
    steps.push(stored === undefined ? step : asUpdate(step))
    rights.set(own, {
      name,
      hasDeny,
      wasSkipped: rewritten === undefined,
      blocks: isBroken ? `policy ${own} cannot be translated` : undefined,
    })
  }
  return rights
}

/** MinIO denies everything to the members of a disabled group. */
function obstacleOf({ disabled }: MinioGroup, policies: readonly string[]): string | undefined {
  if (disabled) return 'is disabled in MinIO'
  const max = accessLimits.policiesOfUserMax
  return policies.length > max ? `has more than ${max} policies` : undefined
}

export function planRights(archive: MinioArchive, existing: Existing): Rights {
  const steps: Step[] = []
  const policies = planPolicies(archive, existing, steps)
  const names = new Names(archive.groups)
  const groups = new Map<string, Right>()
  for (const group of archive.groups) {
    const { names: attach, missing, blocks, hasDeny } = held(group.policies, policies)
    const obstacle = obstacleOf(group, attach)
    if (obstacle !== undefined) {
      steps.push(skipped('group', group.name, `it ${obstacle}`))
      groups.set(group.name, { name: undefined, blocks: `group ${group.name} ${obstacle}`, hasDeny })
      continue
    }
    const name = names.choose(group.name, (one) => {
      const other = existing.groups.get(one)
      return (
        other === undefined ||
        (other.grants.length === 0 && stillToAttach(group.policies, policies, other.policies) !== undefined)
      )
    })
    const before = existing.groups.get(name)
    const late = (before && stillToAttach(group.policies, policies, before.policies)) ?? []
    const step = (call?: Call): Step => stepOf('group', group.name, name, missingPolicies(missing), call)
    if (before === undefined) steps.push(step({ createGroup: { name, attach } }))
    else steps.push(late.length === 0 ? step() : asUpdate(step({ changeGroup: { name, attach: late } })))
    groups.set(group.name, { name, blocks, hasDeny })
  }
  return { steps, policies, groups }
}
