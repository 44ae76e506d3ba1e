/** Checks on a `holdfast server` machine with a disk that has died or hangs. */

import { expect } from 'chai'
import { until } from '../processes.ts'
import type { TestMachine } from './machines.ts'

/** Resolves when a finding of that code names the disk. */
export async function untilNamed(machine: TestMachine, code: string, path: string, withinMs = 30_000): Promise<void> {
  await machine.withStore((store) => {
    const isNamed = async (): Promise<true> => {
      const { codes, nodes } = await store.admin.status({ timeoutMs: 3000 })
      const number = nodes.flatMap(({ disks }) => disks).find((disk) => disk.path === path)?.number
      const names = (text: string): boolean => text.includes(path) || text.includes(`disk ${number} `)
      expect(
        codes.some((one) => one.code === code && names(one.summary)),
        JSON.stringify(codes),
      ).to.equal(true)
      return true
    }
    return until(`${code} names ${path}`, isNamed, withinMs)
  })
}

/** The time from the last success to the detection, for each disk incident. No other incident may exist. */
export function detectionTimesMs(machine: TestMachine, count: number): Promise<number[]> {
  return machine.withStore((store) => {
    const read = async (): Promise<number[]> => {
      const { incidents } = await store.admin.incidents.list()
      expect(incidents.map(({ kind }) => kind)).to.eql(Array.from({ length: count }, () => 'disk'))
      return incidents.map(({ lastGoodMs, detectedMs }) => detectedMs - lastGoodMs)
    }
    return until('the incidents are recorded', read, 10_000)
  })
}
