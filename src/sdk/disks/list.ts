/** Lists the disks of a status, and finds the one that an operator has named. */

import { diskName } from '../../model/disks/name.ts'
import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { StatusNode } from '../api/admin-types.ts'
import { pick } from '../call/required-fields.ts'
import type { ListedDisk } from './types.ts'

function disksOf({ id, machine, health, disks, faults }: StatusNode): ListedDisk[] {
  const place = { machine: machine || id, node: id }
  const known = disks.map((disk): ListedDisk => {
    const state = health === 'down' && disk.state !== 'failed' ? 'offline' : disk.state
    const reports = disk.heard && state !== 'offline' && state !== 'failed'
    return {
      ...place,
      ...pick(disk, 'number', 'path', 'serial', 'draining'),
      state,
      reason: faults.find(({ path }) => path === disk.path)?.reason ?? disk.reason,
      ...(reports || disk.smart === 'failing'
        ? pick(disk, 'smart', 'smartReason')
        : { smart: 'unknown', smartReason: '' }),
      usage: reports ? pick(disk, 'chunks', 'usedBytes', 'capacityBytes') : null,
    }
  })
  const unknown = {
    number: 0,
    serial: '',
    state: 'failed',
    draining: false,
    smart: 'unknown',
    smartReason: '',
    usage: null,
  } as const
  const others = faults.filter(({ path }) => !disks.some((disk) => disk.path === path))
  return [...known, ...others.map((fault) => ({ ...place, ...unknown, ...fault }))]
}

export function listDisks(nodes: readonly StatusNode[]): ListedDisk[] {
  const order = (a: string, b: string): number => Number(a > b) - Number(a < b)
  return nodes
    .flatMap(disksOf)
    .sort((a, b) => order(a.machine, b.machine) || order(a.path, b.path) || a.number - b.number)
}

function placeOf(name: string): { readonly machine: string | undefined; readonly path: string | undefined } {
  const [, machine, path] = /^(?:([^/]+):)?(\/.*)$/s.exec(name) ?? []
  return { machine: machine?.toLowerCase(), path: path?.replaceAll(/\/+/g, '/').replace(/(.)\/$/, '$1') }
}

/** Throws INVALID_ARGUMENT if the name fits several disks. */
export function findDisk(disks: readonly ListedDisk[], name: string): ListedDisk | undefined {
  const { machine, path } = placeOf(name)
  const numbered = disks.find(({ number }) => number !== 0 && String(number) === name)
  const found = disks.filter(
    (disk) =>
      (disk.path === path && (machine ?? disk.machine) === disk.machine) ||
      (disk.serial !== '' && [disk.serial, ...disk.serial.split('+')].includes(name)),
  )
  if (numbered !== undefined || found.length <= 1) return numbered ?? found[0]
  throw new StoreError(
    'INVALID_ARGUMENT',
    `${quote(name)} fits ${found.slice(0, 3).map(diskName).join(' and ')}: give the number`,
  )
}

export function noSuchDisk(name: string): StoreError {
  const forms = 'give a number, a serial number or MACHINE:PATH that "holdfast disk ls" shows'
  return new StoreError(
    'NOT_FOUND',
    `the cluster has no disk ${quote(name)}: ${forms}. A new path needs "holdfast disk add MACHINE:PATH"`,
  )
}

/** The storage node for a new disk: the working one with the fewest disks. Throws INVALID_ARGUMENT or NOT_FOUND. */
export function findPlace(all: readonly StatusNode[], name: string): { readonly node: string; readonly path: string } {
  const nodes = all.filter(({ mode }) => mode !== 'decommissioned')
  const machines = [...new Set(nodes.map((node) => node.machine))]
  const { machine = machines.length === 1 ? machines[0] : undefined, path } = placeOf(name)
  if (machine === undefined || path === undefined)
    throw new StoreError('INVALID_ARGUMENT', `${quote(name)} is not MACHINE:PATH, such as ${machines[0]}:/disks/c`)
  const isOut = ({ mode, health }: StatusNode): number => Number(mode !== 'active' || health === 'down')
  // A replacement thus goes to the node that loses a disk.
  const lasting = ({ disks }: StatusNode): number =>
    disks.filter(({ state, draining }) => !draining && state !== 'failed' && state !== 'read-only').length
  const own = nodes
    .filter((node) => node.machine === machine)
    .sort((a, b) => isOut(a) - isOut(b) || lasting(a) - lasting(b))
  const node = own.find((one) => disksOf(one).some((disk) => disk.path === path)) ?? own[0]
  if (node !== undefined) return { node: node.id, path }
  throw new StoreError('NOT_FOUND', `the cluster has no machine ${quote(machine)}: "holdfast machine ls" lists them`)
}
