/** Sizes, durations, booleans and addresses as people write them. */

import { expect } from 'chai'
import * as fc from 'fast-check'
import { parseBoolean, parseBytes, parseDuration } from '../../src/config/units.ts'
import { withDefaultPort } from '../../src/model/address.ts'

describe('units', () => {
  it('reads sizes with decimal and binary prefixes in any case', () => {
    const sizes = {
      '10 GB': 1e10,
      '10gb': 1e10,
      '10G': 10 * 2 ** 30,
      '10Gi': 10 * 2 ** 30,
      '0.1GiB': 107_374_182,
      '1.1kB': 1100,
      '.5 mib': 2 ** 19,
      '1PiB': 2 ** 50,
      '12 bytes': 12,
      '4096': 4096,
    }
    for (const [text, bytes] of Object.entries(sizes)) expect(parseBytes(text), text).to.equal(bytes)
    for (const text of ['', 'GB', '1,5GB', '-1G', '1e3', '1.5', '1iB', '1G1M', '0.0001k', '1constructor']) {
      expect(parseBytes(text), text).to.equal(undefined)
    }
  })

  it('reads durations of several parts, largest unit first', () => {
    const durations = { '1h30m': 5_400_000, '1H 30M': 5_400_000, '1.1 s': 1100, '2 weeks': 1_209_600_000, '0s': 0 }
    for (const [text, ms] of Object.entries(durations)) expect(parseDuration(text), text).to.equal(ms)
    for (const text of ['', '30', '1h30', '30m1h', '1m1m', '1M', '-1s', '1h, 30m', 'x1s', '0.1ms', '1y']) {
      expect(parseDuration(text), text).to.equal(undefined)
    }
  })

  it('reads every whole number of a basic unit exactly', async () => {
    const sizes = { B: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 }
    const durations = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 }
    await fc.assert(
      fc.property(fc.nat(8000), (count) => {
        for (const [unit, scale] of Object.entries(sizes)) expect(parseBytes(count + unit)).to.equal(count * scale)
        for (const [unit, ms] of Object.entries(durations)) expect(parseDuration(count + unit)).to.equal(count * ms)
      }),
    )
  })

  it('reads booleans in their usual spellings', () => {
    for (const text of ['on', 'TRUE', 'Yes', '1', 'enabled']) expect(parseBoolean(text), text).to.equal(true)
    for (const text of ['Off', 'false', 'no', '0', 'disabled']) expect(parseBoolean(text), text).to.equal(false)
    for (const text of ['', '2', 'none']) expect(parseBoolean(text), text).to.equal(undefined)
  })

  it('adds the default port to a host, and leaves anything else for the caller to check', () => {
    const hosts = { m1: 'm1:9', '10.0.0.1': '10.0.0.1:9', '::1': '[::1]:9', '[::1]': '[::1]:9', '::': '[::]:9' }
    for (const [text, address] of Object.entries(hosts)) expect(withDefaultPort(text, 9)).to.equal(address)
    for (const text of ['m1:80', '[::1]:80', '7400', '::1:7400', 'm1:', '', 'http://m1', 'a b', 'ab:1:2']) {
      expect(withDefaultPort(text, 9)).to.equal(text)
    }
  })
})
