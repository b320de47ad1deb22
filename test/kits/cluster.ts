import * as testkit from '@troupe/testkit/cluster'
import { withNewest } from './defaults.ts'

/** A test cluster with the newest `defaults`, and therefore on the arbiter. A test of downing passes `arbiter: false`. */
export class TestCluster extends testkit.TestCluster {
  constructor(options?: testkit.TestClusterOptions) {
    super(withNewest(options))
  }

  static override start(options?: testkit.TestClusterOptions): Promise<TestCluster> {
    return super.start(withNewest(options))
  }
}
