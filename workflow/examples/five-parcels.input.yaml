order: A-1042
from: {lat: 41.89, lon: 12.49}
parcels:
  - {name: book, weight: 0.5, to: {lat: 41.90, lon: 12.48}}
  - {name: lamp, weight: 1.5, to: {lat: 41.91, lon: 12.47}}
  - {name: printer, weight: 6, to: {lat: 41.90, lon: 12.48}}
  - {name: kettle, weight: 1.2, to: {lat: 41.91, lon: 12.47}}
  - {name: scarf, weight: 0.2, to: {lat: 41.90, lon: 12.48}}
