/** When the check of the state counts as unable to run, for the causes that raise no error. */

import { expect } from 'chai'
import { CheckObstacles } from '../../../src/server/check/obstacles.ts'

const hourMs = 3_600_000

describe('the obstacles of a state check', () => {
  let nowMs: number
  let obstacles: CheckObstacles
  const backUp = (count: number, gapMs: number, then: () => void = () => undefined): void => {
    for (let left = count; left > 0; left--) {
      obstacles.sawBackup(String((nowMs += gapMs)))
      then()
    }
  }

  beforeEach(() => {
    nowMs = 0
    obstacles = new CheckObstacles({ monotonicMs: () => nowMs }, 600_000)
  })

  it('state check rule 6: reports three backups in a row that no check takes up, until one has a verdict', () => {
    backUp(3, hourMs, () => obstacles.idle('no journal'))
    expect(obstacles.lasting()).to.equal(undefined)
    backUp(1, hourMs)
    expect(obstacles.lasting()).to.equal('the last 3 backups were not checked: no journal')
    obstacles.ended(undefined)
    expect(obstacles.lasting()).to.equal(undefined)
  })

  it('accepts a burst of backups, a long wait for the second backup, and a long check that advances', () => {
    backUp(1, 1000, () => obstacles.idle('no later backup'))
    nowMs += 48 * hourMs
    expect(obstacles.lasting()).to.equal(undefined)
    backUp(5, 3000)
    expect(obstacles.lasting()).to.equal(undefined)
    backUp(5, hourMs, () => obstacles.progressed())
    expect(obstacles.lasting()).to.equal(undefined)
  })

  it("accepts the leader's backups during a day of changes, but not for three days", () => {
    const afterHours = (hours: number): string | undefined => {
      for (let left = hours; left > 0; left--) obstacles.sawBackup(String((nowMs += hourMs)), true)
      return obstacles.lasting()
    }
    obstacles.idle('from another member')
    expect(afterHours(24)).to.equal(undefined)
    expect(afterHours(48)).to.include('from another member')
  })

  it('reports a comparison with the other members that keeps failing', () => {
    const check = (error?: string) => (): void => {
      obstacles.compared(error)
      obstacles.ended(undefined)
    }
    backUp(2, hourMs, check('refused'))
    expect(obstacles.lasting()).to.equal(undefined)
    backUp(1, hourMs, check('refused'))
    expect(obstacles.lasting()).to.match(/not compared .*refused/)
    backUp(1, hourMs, check())
    expect(obstacles.lasting()).to.equal(undefined)
  })
})
