/** The parts of `volume attach` that need neither root nor systemd. test/long/volumes/attach-* has the rest. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { readVolumeKey, volumeKeyFile } from '../../../src/cli/access/volume-key.ts'
import { attachVolume } from '../../../src/main/nbd/devices/attach.ts'
import { installCommands } from '../../../src/main/nbd/devices/machine.ts'
import { type MemoryFacts, memoryRisk } from '../../../src/main/nbd/devices/memory.ts'

describe('volume attach', () => {
  it("names the packages of the machine's distribution", () => {
    expect(installCommands('ID=debian\n', '6.1').module).to.equal('sudo apt install --reinstall linux-image-6.1')
    expect(installCommands('ID=ubuntu\nID_LIKE=debian\n', '6.8').module).to.include('linux-modules-extra-6.8')
    expect(installCommands('ID="rocky"\nID_LIKE="rhel centos"\n', '5.14').qemuNbd).to.equal('sudo dnf install qemu-img')
  })

  it('gives a device only where a mount is safe when memory is short, and names the cure', () => {
    const serverUnit = 'ExecStart={ argv[]=holdfast-io-flusher }\nMemoryHigh=infinity\nMemoryMax=infinity'
    const riskOf = (facts: Partial<MemoryFacts>): string | undefined =>
      memoryRisk({ memoryBytes: 1.8 * 2 ** 30, canSetFlusher: true, serverUnit, exposed: [], ...facts })
    const server = { name: 'hf-server', pid: '7', isInUnit: true }
    const separate = { name: 'hf-storage', pid: '8', isInUnit: false }
    expect(riskOf({})).to.equal(undefined)
    expect(riskOf({ serverUnit: '' })).to.equal(undefined)
    expect(riskOf({ memoryBytes: 2 ** 30 })).to.include('this one has 1024 MiB')
    expect(riskOf({ exposed: [server] })).to.include('--roll --restart')
    // A restart would not cure these.
    expect(riskOf({ exposed: [server], canSetFlusher: false })).to.include('CAP_SYS_RESOURCE')
    expect(riskOf({ exposed: [server], serverUnit: 'ExecStart={ argv[]=holdfast }' })).to.include('is old')
    expect(riskOf({ exposed: [server], serverUnit: `${serverUnit}\nMemoryMax=1024` })).to.include('memory limit')
    expect(riskOf({ exposed: [server, separate] })).to.match(/hf-storage \(pid 8\).*stop it/)
  })

  it('reads a saved key, and refuses a damaged one without quoting it', () => {
    const folder = mkdtempSync(join(tmpdir(), 'holdfast-key-'))
    const access = { clusterId: 'c1', meta: ['10.0.0.1:7400'], ca: '-----BEGIN CERTIFICATE-----' }
    const key = { accessKeyId: 'hypervisor', secretAccessKey: 'a-secret-of-some-length' }
    const { name, content, mode } = volumeKeyFile(access, key)
    try {
      expect(mode).to.equal(0o600)
      expect(() => readVolumeKey(folder)).to.throw('user add NAME --volumes --save DIR')
      writeFileSync(join(folder, name), content)
      expect(readVolumeKey(folder)).to.deep.equal({ ...access, ...key })
      for (const text of [content.subarray(0, -5), 'null', JSON.stringify({ ...access, ...key, meta: [] })]) {
        writeFileSync(join(folder, name), text)
        expect(() => readVolumeKey(folder)).to.throw(/^(?!.*a-secret).*volumes\.json/)
      }
    } finally {
      rmSync(folder, { recursive: true })
    }
  })

  it('refuses flags that conflict before it looks at the machine', async () => {
    const refusalOf = (flags: object): Promise<unknown> =>
      attachVolume('vm1', { device: false, ...flags }, AbortSignal.abort(), () => undefined).catch(String)
    expect(await refusalOf({ force: true, incoming: true })).to.include('not both')
    expect(await refusalOf({ boot: true })).to.include('--boot is for devices')
  })
})
