import { defineApp } from 'troupe'
import { GCounterKey, LWWMapKey, LWWRegisterKey, ORSetKey, PNCounterKey } from 'troupe/edge'
import { Derive } from 'troupe/replicator'

export const viewsOf = (ad: string | number) => GCounterKey.create(`views/${ad}`)
export const Views = viewsOf('all')
export const Stock = PNCounterKey.create('stock')
export const Ads = ORSetKey.create<string>('ads')
export const Prices = LWWMapKey.create<string, string>('prices')
export const Upper = ORSetKey.create<string>('upper')
export const AdCount = LWWRegisterKey.create<number>('ad-count')

export default defineApp({
  name: 'field',
  entities: {},
  edge: {
    read: [
      viewsOf('*'),
      Stock,
      Ads,
      Prices,
      { key: Upper, from: Derive.map(Ads, (ad) => ad.toUpperCase()) },
      { key: AdCount, from: Derive.fold(Ads, { initial: 0, add: (count) => count + 1 }) },
    ],
    write: [viewsOf('*'), Stock],
    origins: ['https://partner.example'],
    authorize({ token }) {
      if (token === 'throw') throw new Error('private detail')
      return token === 'reader' ? (_key, access) => access === 'read' : token !== 'wrong'
    },
  },
})
