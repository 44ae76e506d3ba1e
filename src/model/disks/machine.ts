/** Machine names, and what a node reports about its machine. */

import type { MachineId, NodeId, ZoneId } from '../ids.ts'

export interface MachineReport {
  /** The value of `--machine`, or else the host name. Empty from an older node. */
  readonly name: string
  /** The name comes from `--machine`. */
  readonly declared: boolean
  /** Opaque id of the running kernel: the same in all containers of a host, and new after a reboot. Empty if unknown. */
  readonly boot: string
}

/** The processes that the meta leader watches. Append-only, because positions are stored. */
export const processRoles = ['meta', 'storage', 'gateway'] as const
export type ProcessRole = (typeof processRoles)[number]

export const machineNameRule = 'use at most 253 letters, digits, ".", "_" and "-", and begin with a letter or digit'

/** 253 characters hold every DNS name, and so the name of every Kubernetes node. */
export function isMachineName(value: string): boolean {
  return /^[a-z0-9][a-z0-9._-]{0,252}$/.test(value)
}

/** The machine of a node that has named none. No real name has a colon. */
export function unnamedMachine(node: NodeId): MachineId {
  return `node:${node}`
}

/** The machine of a node by its stored record alone. */
export function storedMachine(node: NodeId, record: { readonly machine?: string | undefined }): MachineId {
  return record.machine ?? unnamedMachine(node)
}

/** True for a report that is safe to store and show. */
export function isMachineReport({ name, declared, boot }: MachineReport): boolean {
  return (isMachineName(name) || (name === '' && !declared)) && /^[\w-]{0,64}$/.test(boot)
}

interface MachineSources {
  readonly machine?: string | undefined
  readonly host?: { readonly name?: string; readonly id: string } | undefined
}

/** Undefined for a node that knows nothing about its machine, as in a simulation. */
export function reportMachine({ machine, host }: MachineSources): MachineReport | undefined {
  const name = machine ?? host?.name
  return name === undefined ? undefined : { name, declared: machine !== undefined, boot: host?.id ?? '' }
}

/** Where a meta node says that it runs. */
export interface ReportedLocation {
  readonly machine?: MachineReport | undefined
  readonly zone?: ZoneId | undefined
  /** Id of the filesystem of its data. */
  readonly filesystem?: string | undefined
}
