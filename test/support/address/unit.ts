/** The unit `holdfast-address` on a machine of namespaces. */

import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { hasNamespaces, type Machine, type Program } from '../endpoint/network.ts'
import type { Requirement } from '../requires.ts'

export function addressNeeds(): Requirement[] {
  return ['keepalived', 'nft', 'ip', 'perl', 'setpriv', { 'permission to create namespaces': hasNamespaces() }]
}

/** With the priority and the capabilities of its unit file. */
export function startUnit(machine: Machine, path: string = process.env['PATH']!): Program {
  const unit = readFileSync('deploy/systemd/holdfast-address.service', 'utf8')
  const setting = (name: string): string => new RegExp(`^${name}=(.*)`, 'm').exec(unit)![1]!
  const capabilities = setting('CapabilityBoundingSet')
    .toLowerCase()
    .replace(/ ?cap_/g, ',+')
  const limits = ['nice', '-n', setting('Nice'), 'setpriv', `--bounding-set=-all${capabilities}`, 'env', `PATH=${path}`]
  return machine.spawn([...limits, resolve('deploy/holdfast-address'), 'run', '/run/holdfast-address'])
}

/** A local route alone makes a machine answer for the address. */
export async function hasAddress(machine: Machine, address: string): Promise<boolean> {
  return (await machine.run('ip route show table all')).includes(`local ${address} `)
}
