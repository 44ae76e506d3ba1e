/** Serial numbers from a mock sysfs, and SMART results from the shipped unit with a mock smartctl. */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir, uptime } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { backingOf } from '../../../src/drivers/drives/block-devices.ts'
import { reportDrives, watchDrives } from '../../../src/drivers/drives/drive-watch.ts'
import { createNodeClock } from '../../../src/drivers/system/clock.ts'
import { until } from '../../support/processes.ts'
import { MockSystem } from '../../support/server/mock-system.ts'

const passed = { smart_status: { passed: true } }
const withAttribute = (attribute: object): object => ({ ...passed, ata_smart_attributes: { table: [attribute] } })
const withMessage = (string: string): object => ({ smartctl: { messages: [{ string, severity: 'error' }] } })

describe('the drives of a disk', () => {
  let system: MockSystem

  beforeEach(() => {
    system = new MockSystem(mkdtempSync(join(tmpdir(), 'holdfast-drives-')))
    system.device('sda', '8:0', { 'device/vpd_pg80': '\0\0\0A   SATA-1', diskseq: '7' })
    system.device('sda/sda1', '8:1')
    system.mount('/mock/a', '8:1')
  })
  afterEach(() => rmSync(system.root, { recursive: true }))

  async function report(path = '/mock/a'): Promise<string> {
    const { serial, smart, smartReason } = await reportDrives(system.root, (await backingOf(system.root, path)).drives)
    return `${serial} ${smart}: ${smartReason}`
  }

  function scan(output: object | string, code = 0): Promise<string> {
    system.answer('sda', output, code)
    system.scan()
    return report()
  }

  it('are found under partitions, LVM and btrfs, and the failing one is named', async () => {
    system.device('nvme0n1', '259:0', { 'device/serial': 'NVME-1  ' })
    system.device('nvme0n1/nvme0n1p2', '259:2')
    system.device('sdb', '8:16', { 'device/type': '0' })
    system.write('run/udev/data/b8:16', 'E:ID_SERIAL_SHORT=5000c5\nE:ID_SCSI_SERIAL=SAS-1\n')
    system.device('dm-0', '253:0', {}, ['sda/sda1', 'nvme0n1/nvme0n1p2'])
    system.mount('/mock/my lvm', '253:0')
    system.mount('/mock/a/btrfs', '0:40', '/dev/sdb')
    system.mount('/', '0:41', 'overlay')
    expect(await report('/mock/a/btrfs/disk')).to.equal('SAS-1 unknown: the service holdfast-smart does not run')
    expect(await report('/mock/ab')).to.equal(' unknown: no drive was found for its filesystem')
    system.answer(
      'nvme0n1',
      { smart_status: { passed: false }, nvme_smart_health_information_log: { critical_warning: 4 } },
      8,
    )
    expect(await scan(passed)).to.equal('SATA-1 ok: ')
    expect(await report('/mock/my lvm')).to.match(/^NVME-1\+SATA-1 failing: drive NVME-1: .*reliability is degraded$/)
  })

  it('have one id for all partitions, also without a serial number', async () => {
    system.device('sda/sda2', '8:2')
    system.device('sdb', '8:16')
    system.mount('/mock/b', '8:2')
    system.mount('/mock/c', '8:16')
    const driveOf = watchDrives({ clock: createNodeClock() }, system.root)
    const idOf = async (path: string): Promise<string | undefined> =>
      (await until('the drives are known', () => driveOf({ id: path, path }))).driveId
    const [a, b, c, none] = await Promise.all(['a', 'b', 'c', 'none'].map((name) => idOf(`/mock/${name}`)))
    expect(a).to.equal(b).and.not.equal(c)
    expect([a === '', c === '', none === '']).to.deep.equal([false, false, true])
  })

  it('fail by a prefailure attribute or unreadable sectors, and not by age', async () => {
    const attribute = { id: 5, name: 'Reallocated_Sector_Ct', when_failed: 'now', flags: { prefailure: true } }
    expect(await scan(withAttribute(attribute), 16)).to.include('failing: Reallocated_Sector_Ct')
    expect(await scan(withAttribute({ ...attribute, when_failed: 'past' }), 32)).to.include(' ok')
    expect(await scan(withAttribute({ ...attribute, flags: { prefailure: false } }), 32)).to.include(' ok')
    expect(await scan(withAttribute({ id: 197, name: 'Current_Pending_Sector', raw: { value: 8 } }))).to.include(
      'failing',
    )
  })

  it('stay failing while asleep or silent, but do not pass that on to a new drive', async () => {
    await scan({ smart_status: { passed: false } }, 8)
    expect(await scan(withMessage('Device is in STANDBY mode, exit(3)'), 3)).to.include('failing')
    expect(await scan(withMessage('No such device'), 2)).to.include('failing')
    system.write('sys/devices/sda/diskseq', '8\n')
    expect(await report()).to.include('unknown')
    expect(await scan(passed)).to.include(' ok')
    expect(readdirSync(join(system.root, 'run/holdfast-smart-drives'))).to.have.members(['sda.8.json', 'uptime'])
  })

  it('say why SMART is not read', async () => {
    expect(await scan(withMessage('Unable to detect device type'), 1)).to.include('unknown: Unable to detect')
    expect(await scan('', 127)).to.include('stale: smartctl is not installed')
    expect(await scan('UNRECOGNIZED OPTION: json', 1)).to.include('version 7')
    await scan(passed)
    expect(await scan(withMessage('Device is in STANDBY mode, exit(3)'), 3)).to.include(' ok')
    expect(await scan(withMessage('No such device'), 2)).to.include('stale: No such device')
    await scan(passed)
    system.write('run/holdfast-smart-drives/uptime', `${uptime() - 601} 0\n`)
    expect(await report()).to.include('stale: the service holdfast-smart has stopped')
  })
})
