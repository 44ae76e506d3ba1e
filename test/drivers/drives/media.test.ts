/** Whether an archive shares a drive with a data disk, behind each kind of layer, in a mock sysfs. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { backingOf, failureDomainsOf, mediumOf } from '../../../src/drivers/drives/block-devices.ts'
import { driveId } from '../../../src/drivers/system/machine-id.ts'
import { SharedDrives } from '../../../src/meta/control/machines/shared-drives.ts'
import { locationOf } from '../../../src/model/archive/location.ts'
import { MockSystem } from '../../support/server/mock-system.ts'

const [data, archive] = ['/mock/data', '/mock/archive']

describe("the medium of an archive's directory", () => {
  let system: MockSystem

  beforeEach(() => {
    system = new MockSystem(mkdtempSync(join(tmpdir(), 'holdfast-media-')))
    for (const [at, name] of ['sda', 'sdb', 'sdc'].entries()) {
      system.device(name, `8:${16 * at}`)
      for (const part of [1, 2]) system.device(`${name}/${name}${part}`, `8:${16 * at + part}`)
    }
    system.mount(data, '8:1')
  })
  afterEach(() => rmSync(system.root, { recursive: true }))

  async function kindOf(path = archive): Promise<string> {
    const medium = await mediumOf(system.root, data)
    return locationOf(await mediumOf(system.root, path), [{ path: data, medium }]).kind
  }

  function btrfs(...devices: string[]): void {
    for (const name of devices) system.write(`sys/fs/btrfs/uuid/devices/${name}`, '')
  }

  function zfsMember(number: string, pool: string): void {
    system.write(`run/udev/data/b${number}`, `E:ID_FS_LABEL=${pool}\nE:ID_FS_TYPE=zfs_member\n`)
  }

  /** Each builds the archive's filesystem on the second partition of a drive. */
  const layers: Record<string, (name: string, number: string) => void> = {
    'a partition': (_, number) => system.mount(archive, number),
    'LVM on encryption on RAID': (name) => {
      system.device('md0', '9:0', {}, ['sdc/sdc1', `${name}/${name}2`])
      system.device('dm-0', '253:0', {}, ['md0'])
      system.device('dm-1', '253:1', {}, ['dm-0'])
      system.mount(archive, '253:1')
    },
    'a partition of a loop file': (_, number) => {
      system.mount('/mock/my images', number)
      system.write('mock/my images/a', '')
      system.device('loop0', '7:0', { 'loop/backing_file': '/mock/my images/a' })
      system.device('loop0/loop0p1', '259:1')
      system.mount(archive, '259:1')
    },
    'an overlay': (_, number) => {
      system.mount('/mock/up per', number)
      system.write('mock/up per/diff/a', '')
      system.mount(archive, '0:50', 'overlay', 'overlay', 'rw,lowerdir=/l,upperdir=/mock/up\\040per/diff')
    },
    'the second device of a Btrfs pool': (name) => {
      btrfs('sdc1', `${name}2`)
      system.mount(archive, '0:50', '/dev/sdc1', 'btrfs')
    },
    'encrypted Btrfs in a container without /dev/mapper': (name) => {
      system.device('dm-0', '253:0', { 'dm/name': 'vault' }, [`${name}/${name}2`])
      btrfs('dm-0')
      system.mount(archive, '0:50', '/dev/mapper/vault', 'btrfs')
    },
    'a ZFS pool': (_, number) => {
      for (const one of ['8:33', number]) zfsMember(one, 'tank')
      system.mount(archive, '0:50', 'tank/backup', 'zfs')
    },
    'a ZFS volume': (_, number) => {
      zfsMember(number, 'tank')
      system.device('zd16', '230:16')
      system.write('run/udev/data/b230:16', 'S:zvol/tank/backup\n')
      system.mount(archive, '230:16')
    },
    bcachefs: (name) => system.mount(archive, '8:33', `/dev/sdc1:/dev/${name}2`, 'bcachefs'),
  }

  for (const [layer, build] of Object.entries(layers)) {
    it(`archive rule 20: is the same drive behind ${layer}`, async () => {
      build('sda', '8:2')
      expect(await kindOf()).to.equal('same-drive')
    })

    it(`is another drive behind ${layer}`, async () => {
      build('sdb', '8:18')
      expect(await kindOf()).to.equal('separate')
    })
  }

  it('is the same for subvolumes and datasets of one pool, even where the drives are hidden', async () => {
    for (const path of [data, archive]) system.mount(path, '0:50', '/dev/hidden', 'btrfs')
    expect(await kindOf()).to.equal('same-drive')
    system.mount(data, '0:51', 'tank/data', 'zfs')
    system.mount(archive, '0:52', 'tank/backup', 'zfs')
    expect(await kindOf()).to.equal('same-drive')
  })

  it('is unknown if a container hides the drives of either side', async () => {
    system.device('loop0', '7:0', { 'loop/backing_file': '/host/image' })
    system.mount('/', '8:17')
    system.mount('/mock/loop', '7:0')
    system.mount('/mock/overlay', '0:50', 'overlay', 'overlay', 'rw,upperdir=/host/diff')
    system.mount('/mock/zfs', '0:51', 'tank', 'zfs')
    system.mount('/mock/shared', '0:52', 'host', 'virtiofs')
    for (const name of ['loop', 'overlay', 'zfs', 'shared']) expect(await kindOf(`/mock/${name}`)).to.equal('unknown')
    expect(await kindOf()).to.equal('separate')
    system.mount(data, '0:53', 'other', 'zfs')
    expect(await kindOf()).to.equal('unknown')
  })

  it('knows memory, the server of a share, and a mounted object store', async () => {
    system.mount('/mock/tmp', '0:50', 'tmpfs', 'tmpfs')
    system.mount('/mock/nfs', '0:51', 'nas:/vault', 'nfs4', 'rw,clientaddr=192.0.2.1,addr=192.0.2.7')
    system.mount('/mock/ssh', '0:52', 'me@[2001:db8::7]:/vault', 'fuse.sshfs')
    system.mount('/mock/smb', '0:53', '//nas/vault', 'cifs')
    system.mount('/mock/s3', '0:54', 'remote:vault', 'fuse.rclone')
    const of = (name: string) => mediumOf(system.root, `/mock/${name}`)
    const servers = await Promise.all(['nfs', 'ssh', 'smb'].map(async (name) => (await of(name)).server))
    expect(servers).to.eql(['192.0.2.7', '2001:db8::7', 'nas'])
    expect([await kindOf('/mock/tmp'), await kindOf('/mock/nfs')]).to.eql(['memory', 'separate'])
    expect(locationOf(await of('s3'), [])).to.eql({ kind: 'separate', isMetered: true })
  })

  it('counts two data disks as one if a pool shares only one of its drives, or hides them', async () => {
    const survived = async (...paths: string[]): Promise<number> => {
      const ids = await Promise.all(paths.map(async (one) => failureDomainsOf(await backingOf(system.root, one))))
      const disks = ids.map((names, at) => ({ driveId: driveId('m', names), filesystem: `f${at}`, machine: 'm' }))
      return new SharedDrives(disks).tolerance({ disks: 1, machines: 0, zones: 0 }).disks
    }
    layers['the second device of a Btrfs pool']!('sda', '8:2')
    system.mount('/mock/b', '8:17')
    for (const at of [1, 2]) system.mount(`/mock/z${at}`, `0:6${at}`, `tank/${at}`, 'zfs')
    const pairs = [survived(data, archive), survived('/mock/z1', '/mock/z2'), survived(data, '/mock/b')]
    expect(await Promise.all(pairs)).to.eql([0, 0, 1])
  })
})
