/** Mutants of the leader's conversion to stripes and back. */

import { type Finder, type Mutant, mutant } from '../mutant.ts'

function test(name: string): Finder {
  return { by: 'test', file: `test/meta/control/erasure/${name}.test.js` }
}

const full: Finder = { by: 'test', file: 'test/long/space/full-stripes.test.js' }
const folder = 'meta/control/erasure'
const maker = `${folder}/stripe-maker.js`
const lease = `${folder}/parity-lease.js`
const readiness = `${folder}/readiness.js`

export const erasureConvert: readonly Mutant[] = [
  mutant('erasure rule 2: conversion seals without the proof', maker, test('faults'), [
    'await this.#prove(data, parity, plan.prover)',
    '',
  ]),
  mutant('erasure rule 2: conversion keeps a replica that it did not read', maker, test('faults'), [
    'await proveKept(context, verifier, kept)',
    'await proveKept(context, { examine: async (disk, intact) => ({ ...(await verifier.missing(disk, [])), intact }) }, kept)',
  ]),
  mutant(
    'erasure rule 2: conversion back drops parity without reading the replicas',
    `${folder}/unsealing.js`,
    test('unsealing'),
    [
      'await proveKept(context, verifier, kept)',
      'await proveKept(context, { examine: async (disk, intact) => ({ ...(await verifier.missing(disk, intact)), intact }) }, kept)',
    ],
  ),
  mutant('erasure rule 8: conversion never gives up its lease', lease, test('faults'), [
    'held.users > 0 ||',
    'true ||',
  ]),
  mutant(
    'erasure rule 8: conversion takes an object with a copy outside the policy',
    `${folder}/walk.js`,
    test('conversion'),
    ['record.references > 1;', 'false;'],
  ),
  mutant('erasure rule 8: conversion counts a copy that is gone', `${folder}/shared-manifests.js`, test('conversion'), [
    'version?.object.manifest === manifest',
    'true',
  ]),
  mutant('erasure rule 12: conversion writes parity while deletes are held', readiness, test('faults'), [
    'if (context.deletesHeld)',
    'if (false)',
  ]),
  mutant(
    'erasure rule 13: conversion does not resume under a new leader',
    'meta/control/leadership.js',
    test('faults'),
    ['this.erasure.start()', ''],
  ),
  mutant('erasure rule 13: conversion lets its lease lapse', lease, test('faults'), [
    'this.#renewal.setEarlier(nowMs + renewMs)',
    '',
  ]),
  mutant('erasure: conversion runs ahead of repair', readiness, test('conversion'), ['if (short > 0)', 'if (false)']),
  mutant('erasure: conversion runs ahead of a trim', maker, test('conversion'), ['this.#awaitsTrim(chunk)', 'false']),
  mutant('erasure: conversion rests long after a failure', `${folder}/conversion.js`, test('conversion'), [
    'const factor = retriesSoon ||',
    'const factor = false ||',
  ]),
  mutant('erasure rule 16: conversion keeps its delay on full disks', `${folder}/bucket-work.js`, full, [
    'this.isEarly ?',
    'false ?',
  ]),
  mutant(
    'erasure rule 21: a writer does not wait for the room of a stripe',
    'sdk/write/stripes/stripe-placements.js',
    { by: 'test', file: 'test/sdk/write/stripes/full-disks.test.js' },
    ['nowMs >= untilMs ||', 'true ||'],
  ),
  mutant(
    'erasure rule 22: a restore makes a stripe of two objects',
    'core/meta/stripes/seal.js',
    { by: 'test', file: 'test/archive/refill/stripes.test.js' },
    ['isInObject(tx, body.manifest, member)', 'true'],
  ),
  mutant('erasure rule 16: conversion has no headroom', `${folder}/stripe-planner.js`, full, ['givesUp ?', 'false ?']),
  mutant('erasure rule 16: conversion waits for the end of a restore', readiness, full, ['!isUrgent &&', '']),
  mutant(
    'erasure: conversion of a multipart object ignores the lengths',
    'core/erasure/grouping.js',
    test('conversion'),
    ['b.length - a.length', '0'],
  ),
]
