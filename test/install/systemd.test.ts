/** The systemd units in deploy/systemd, and the configuration files that the install guide gives them. */

import { readdirSync, readFileSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { loadConfig } from '../../src/config/load.ts'
import { metaConfig, storageConfig } from '../../src/config/node-config.ts'
import { metaOptions, storageOptions } from '../../src/config/options.ts'
import { runCommand } from '../support/processes.ts'
import { requires } from '../support/requires.ts'

const folder = 'deploy/systemd'
const units = readdirSync(folder)
const linesOf = (unit: string): string[] => readFileSync(join(folder, unit), 'utf8').split('\n')

describe('systemd units', () => {
  it('wait for the network and the clock, and restart after a delay, without a limit', () => {
    const servers = units.filter((unit) => !/^holdfast-(smart|address|volume|attach)/.test(unit))
    expect(servers).to.have.length(8)
    for (const unit of servers) {
      const lines = linesOf(unit)
      const wanted = ['Wants=network-online.target', 'Restart=always', 'RestartSec=2', 'StartLimitIntervalSec=0']
      expect(lines, unit).to.include.members(wanted)
      expect(lines.join('\n'), unit).to.match(/^After=network-online\.target time-sync\.target/m)
    }
  })

  it('keep a service running when the kernel kills one of its children for memory', () => {
    for (const name of ['server', 's3', 'storage@'])
      expect(linesOf(`holdfast-${name}.service`), name).to.include('OOMPolicy=continue')
  })

  it('read the configuration files of the install guide, which are valid', async () => {
    const guide = readFileSync('docs/operating/install.md', 'utf8')
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-units-'))
    const sourcesOf = async (unit: string): Promise<Parameters<typeof loadConfig>[1]> => {
      const [, path] = /--config (\S+)/.exec(linesOf(unit).join('\n').replaceAll('%i', 's1')) ?? []
      const file = join(directory, 'node.yaml')
      const written = guide.replaceAll('$N', '1').split(`sudo tee ${path} <<EOF\n`)[1] ?? ''
      await writeFile(file, written.slice(0, written.indexOf('EOF')))
      return { flags: {}, environment: {}, file }
    }
    try {
      const meta = loadConfig(metaOptions, await sourcesOf('holdfast-meta.service'))
      expect(metaConfig(meta).id).to.equal('m1')
      expect(linesOf('holdfast-meta.service')).to.include(`RequiresMountsFor=${metaConfig(meta).dataDir}`)
      const storage = loadConfig(storageOptions, await sourcesOf('holdfast-storage@.service'))
      expect(storageConfig(storage).disks).to.deep.equal(['/disks/s1'])
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  it('give a service its configuration file if that exists, and else the flags of earlier releases', async () => {
    const directory = await mkdtemp(join(tmpdir(), 'holdfast-units-'))
    const commandOf = async (name: string): Promise<string> => {
      const unit = linesOf(`holdfast-${name}.service`).join('\n').replaceAll('\\\n', ' ')
      const [, script = ''] = /^ExecStart=\/bin\/sh -c '(.*)' sh \$\w+_FLAGS$/m.exec(unit) ?? []
      const shown = script.replaceAll('$$', () => '$').replaceAll('exec holdfast', 'exec echo')
      const { output } = await runCommand('sh', ['-c', shown.replaceAll('/etc/holdfast', directory), 'sh', '--json'])
      return output.trim()
    }
    try {
      for (const [name, earlier] of Object.entries({ s3: '', console: ' --port 7490', replicator: ' --id %m' })) {
        expect(await commandOf(name)).to.equal(`${name}${earlier} --json`)
        const file = join(directory, `${name === 's3' ? 'gateway' : name}.yaml`)
        await writeFile(file, '')
        expect(await commandOf(name)).to.equal(`${name} --config ${file} --json`)
      }
    } finally {
      await rm(directory, { recursive: true })
    }
  })

  requires('systemd-analyze').it('pass systemd-analyze verify without a warning', async () => {
    const { code, output } = await runCommand('systemd-analyze', ['verify', ...units.map((unit) => join(folder, unit))])
    // It also warns about the machine's own units.
    expect(output).not.to.contain('holdfast')
    expect(code, output).to.equal(0)
  })
})
