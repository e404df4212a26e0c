// A writer with the Sentinel client of go-redis or redigo: see server/tests/server/failover.rs.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/FZambia/sentinel"
	redigo "github.com/gomodule/redigo/redis"
	goredis "gopkg.in/redis.v5"
)

type increment func(key string) (int64, error)

func withGoRedis(sentinels []string) increment {
	// Later versions retry three times by default.
	options := goredis.FailoverOptions{MasterName: "shop", SentinelAddrs: sentinels, MaxRetries: 3}
	client := goredis.NewFailoverClient(&options)
	return func(key string) (int64, error) { return client.Incr(key).Result() }
}

func withRedigo(sentinels []string) increment {
	dial := func(address string) (redigo.Conn, error) { return redigo.Dial("tcp", address) }
	finder := sentinel.Sentinel{Addrs: sentinels, MasterName: "shop", Dial: dial}
	pool := redigo.Pool{MaxIdle: 4, Dial: func() (redigo.Conn, error) {
		address, err := finder.MasterAddr()
		if err != nil {
			return nil, err
		}
		return dial(address)
	}}
	pool.TestOnBorrow = func(connection redigo.Conn, _ time.Time) error {
		if sentinel.TestRole(connection, "master") {
			return nil
		}
		return errors.New("the node is no master")
	}
	return func(key string) (int64, error) {
		connection := pool.Get()
		defer connection.Close()
		return redigo.Int64(connection.Do("INCR", key))
	}
}

func main() {
	library := os.Getenv("LIBRARY")
	connect := map[string]func([]string) increment{"go-redis": withGoRedis, "redigo": withRedigo}[library]
	write := connect(strings.Fields(os.Getenv("SENTINELS")))
	for loop := 0; loop < 4; loop++ {
		go func(loop int) {
			for ; ; time.Sleep(20 * time.Millisecond) {
				if value, err := write(fmt.Sprint(library, ":", loop)); err == nil {
					fmt.Println(loop, value)
				} else {
					fmt.Println(loop, "error")
				}
			}
		}(loop)
	}
	select {}
}
