/** When silent processes amount to a dead machine. */

import { expect } from 'chai'
import { downMachines, type MachineProcess } from '../../../src/core/machines/down.ts'

const on = (machine: string, role: MachineProcess['role'], state: MachineProcess['state']): MachineProcess => ({
  machine,
  role,
  id: `${role}-${machine}`,
  state,
})

describe('machines that are down', () => {
  const leader = [on('a', 'meta', 'running'), on('a', 'storage', 'running')]

  it('have only silent processes', () => {
    const downWith = (state: MachineProcess['state']): string[] =>
      downMachines([...leader, on('b', 'storage', 'silent'), on('b', 'gateway', state)], () => false)
    expect((['silent', 'running', 'unknown', 'stopped'] as const).map(downWith)).to.deep.equal([['b'], [], [], []])
  })

  it('have several processes, unless the machine is tracked', () => {
    const processes = [...leader, on('b', 'storage', 'silent'), on('c', 'storage', 'silent')]
    expect(downMachines(processes, (machine) => machine === 'c')).to.deep.equal(['c'])
  })

  it('do not exist while the meta nodes share one machine and the storage nodes another', () => {
    const processes = [on('new', 'meta', 'running'), on('old', 'storage', 'silent'), on('old', 'gateway', 'silent')]
    expect(downMachines(processes, () => true)).to.deep.equal([])
  })
})
