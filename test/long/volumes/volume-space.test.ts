/** A volume behind `holdfast nbd` on three small filesystems, with default settings. */

import { statfs } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import type { Store } from '../../../src/main/index.ts'
import { TestCluster } from '../../support/cluster.ts'
import { type SmallFilesystem, smallFilesystem } from '../../support/disk/damage.ts'
import { attempt, NbdGateways, run, systemPrograms } from '../../support/nbd-programs/gateways.ts'
import { codeOf } from '../../support/outcomes.ts'
import { until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'

const MiB = 2 ** 20
/** 70 % of what three filesystems of 384 MiB can hold. */
const liveMiB = 200
const timeoutMs = 600_000

const tried = await smallFilesystem(1)
await tried?.remove()

requires(systemPrograms('qemu-io', 'fio'), { 'permission to mount': tried !== undefined }).describe(
  'a volume on small disks',
  () => {
    const filesystems = new Map<string, SmallFilesystem>()
    let cluster: TestCluster
    let store: Store
    let gateways: NbdGateways
    let uri: string

    const qemuIo = (...commands: string[]): string[] => [
      ...`qemu-io -f raw -t writeback -d unmap ${uri}`.split(' '),
      ...commands.flatMap((command) => ['-c', command]),
    ]
    const fio = (...flags: string[]): Promise<string> =>
      run(
        'fio',
        '--name=v',
        '--ioengine=nbd',
        `--uri=${uri}`,
        `--size=${liveMiB}M`,
        '--iodepth=8',
        '--end_fsync=1',
        ...flags,
      )

    before(async function () {
      this.timeout(timeoutMs)
      for (const id of ['m1', 's1', 's2', 's3'])
        filesystems.set(id, (await smallFilesystem(id === 'm1' ? 1024 : 384)) as SmallFilesystem)
      const directories = Object.fromEntries([...filesystems].map(([id, { directory }]) => [id, join(directory, id)]))
      cluster = await TestCluster.start({ meta: 1, storage: 3, directories })
      store = await cluster.connect()
      gateways = new NbdGateways(cluster)
      await store.volumes.create('v', { size: 2048 * MiB })
      uri = `${(await gateways.start()).uri}/v`
      await fio('--rw=write', '--bs=1M')
    })

    after(async function () {
      this.timeout(timeoutMs)
      await gateways.stop()
      await store.close()
      await cluster.stop()
      for (const filesystem of filesystems.values()) await filesystem.remove()
    })

    it('frees space with a trim behind writes that do not fit, and then stores them', async () => {
      const fill = Array.from({ length: 4 }, (_, at) => `write -P 7 ${liveMiB + 32 * at}M 32M`)
      expect((await attempt(...qemuIo(...fill, 'write -f 0 4k'))).output).to.contain('No space left')
      const trims = Array.from({ length: liveMiB / 2 }, (_, at) => `discard ${2 * at}M 1M`)
      await run(...qemuIo(`read -P 7 ${liveMiB}M 1M`, ...trims, 'write -f -P 8 1M 1M'))
      await run(...qemuIo('read -P 0 0 1M', 'read -P 8 1M 1M', `read -P 7 ${liveMiB}M 32M`))
    }).timeout(timeoutMs)

    it('takes sequential and random overwrites without an error', async () => {
      await run(...qemuIo(`discard ${liveMiB}M 1G`))
      await fio('--rw=write', '--bs=1M')
      await fio('--rw=randwrite', '--bs=64k', '--io_size=96M', '--fsync=32', '--verify=crc32c', '--verify_state_save=0')
    }).timeout(timeoutMs)

    it('is attached, read, trimmed and removed while the meta disk is full', async () => {
      const { directory } = filesystems.get('m1') as SmallFilesystem
      await store.volumes.snapshot('v', 's')
      const { bavail, bsize } = await statfs(directory)
      await run('fallocate', '-l', String(bavail * bsize - 128 * MiB), join(directory, 'filler'))
      let count = 0
      await until(
        'the metadata cannot grow',
        async () => (await codeOf(store.buckets.create(`probe${count++}`))) === 'NO_SPACE',
      )
      uri = `${(await gateways.start('--take-over')).uri}/v`
      await run(...qemuIo('read 0 1M', 'discard 0 100M', 'write -z -f 100M 1M', 'read -P 0 99M 2M'))
      await store.volumes.delete('v@s')
      await store.volumes.delete('v', { force: true })
    }).timeout(timeoutMs)
  },
)
