/** The command builder that nodes and services share: flags, variables and the --config file. */

import { writeFileSync } from 'node:fs'
import { Command } from 'commander'
import { expect } from 'chai'
import type { Environment } from '../../../src/config/environment.ts'
import { flag, list } from '../../../src/config/options/option.ts'
import { s3Service } from '../../../src/main/service/clients.ts'
import { addFlags, type Service, valuesOf } from '../../../src/main/service/command.ts'
import { storageService } from '../../../src/main/service/nodes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

function parse(service: Service, line: string | string[], environment: Environment = {}): Record<string, unknown> {
  const words = typeof line === 'string' ? line.split(' ').filter((word) => word !== '') : line
  const command = addFlags(new Command().exitOverride(), service).parse(words, { from: 'user' })
  return valuesOf(command, service, environment).byName
}

describe('the options of a service', () => {
  const inDirectory = temporaryDirectory()
  const configOf = (text: string): string => {
    writeFileSync(inDirectory('c.yaml'), text)
    return `--config ${inDirectory('c.yaml')}`
  }
  const sample: Service = {
    options: [
      flag('init', ''),
      { ...list('disk', 'DIR', ''), form: 'words' },
      { ...list('take', 'NAMES', ''), form: 'optional', flagOnly: true },
    ],
    run: () => Promise.resolve(),
  }

  it('treat a repeated list flag as release 0.3 did', () => {
    const values = parse(storageService, '--id s1 --listen h:1 --meta m1 --disk /a --meta m2 --disk /b,/c')
    expect(values).to.deep.include({ disk: ['/b', '/c'], meta: ['m2'] })
    expect(parse(s3Service, '--domain a --domain b,c')['domain']).to.deep.equal(['a', 'b', 'c'])
  })

  it('let a later --meta of a client replace an earlier one, as in other client commands', () => {
    expect(parse(s3Service, '--meta a --meta b,c')['meta']).to.deep.equal(['b', 'c'])
  })

  it('take several words for one list, and a list without a value', () => {
    expect(parse(sample, '--disk a b --init --disk c')).to.deep.equal({ init: 'on', disk: ['a', 'b', 'c'] })
    expect(parse(sample, '--take --init')['take']).to.deep.equal([])
    expect(parse(sample, '--take a --take b')['take']).to.deep.equal(['a', 'b'])
  })

  it('take a flag without a value from a variable or the file, unless it applies to one start', () => {
    expect(parse(sample, '')).to.deep.equal({ init: 'off' })
    expect(parse(sample, '', { HOLDFAST_INIT: 'on', HOLDFAST_TAKE: 'a' })).to.deep.equal({ init: 'on' })
    expect(parse(sample, configOf('{"init": true}'))).to.deep.equal({ init: 'on' })
    expect(() => parse(sample, configOf('take: a'))).to.throw('take is only allowed as a flag')
  })

  it('ignore the variables that are meant for nodes', () => {
    const names = ['LISTEN', 'ID', 'TLS_CERT', 'TLS_KEY', 'ZONE', 'METRICS_TOKEN_FILE', 'DIR', 'TIMEOUT']
    const environment = Object.fromEntries(names.map((name) => [`HOLDFAST_${name}`, 'x']))
    expect(parse(s3Service, '', environment)).to.deep.equal(parse(s3Service, ''))
  })

  it('prefer a flag to a variable, and a variable to the file', () => {
    const config = configOf('meta: [a, b]\nworkers: 4\nregion: eu\n')
    expect(parse(s3Service, `${config} --region us`)).to.deep.include({ meta: ['a', 'b'], workers: '4', region: 'us' })
    expect(parse(s3Service, config, { HOLDFAST_META: 'c' })['meta']).to.deep.equal(['c'])
  })

  it('pass on an empty flag, which a script gives for an unset shell variable', () => {
    expect(parse(s3Service, ['--zone', ''])['zone']).to.equal('')
  })
})
