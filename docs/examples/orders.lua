-- Makes each request of wrk a new order: docs/operations/slo.md.
wrk.method = "POST"
wrk.headers["Content-Type"] = "application/json"
wrk.body = '{"origin":{"lat":41.89,"lon":12.49},"destination":{"lat":41.91,"lon":12.46},"weight":1.5}'
